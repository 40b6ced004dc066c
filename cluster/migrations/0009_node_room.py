from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("cluster", "0008_disk_problems")]

    operations = [
        migrations.AddField(
            model_name="node",
            name="room_bytes",
            field=models.BigIntegerField(blank=True, editable=False, null=True),
        ),
    ]
