from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("replication", "0045_taken_versions")]

    operations = [migrations.DeleteModel(name="ToldLinks")]
