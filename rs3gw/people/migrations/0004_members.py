from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("people", "0003_person_in_regions")]

    operations = [
        migrations.AddField(
            model_name="person",
            name="member_id",
            field=models.CharField(db_default="", default="", max_length=24),
        ),
    ]
