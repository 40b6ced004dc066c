from django.db import migrations, models

from rs3gw.common.wider_columns import WidenText


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0029_row_changes'),
    ]

    operations = [
        WidenText(
            model_name='bodylocation',
            name='sha256',
            field=models.CharField(max_length=72, primary_key=True, serialize=False),
        ),
    ]
