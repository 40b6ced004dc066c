"""Records whether paired regions share a person."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("people", "0002_person"),
    ]

    operations = [
        migrations.AddField(
            model_name="person",
            name="is_shared_with_regions",
            field=models.BooleanField(db_default=None, default=None, null=True),
        ),
    ]
