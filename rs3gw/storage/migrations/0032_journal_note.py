from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0031_disk_stamps'),
    ]

    operations = [
        migrations.CreateModel(
            name='JournalNote',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('source', models.TextField()),
                ('row_key', models.TextField()),
            ],
            options={
                'default_permissions': (),
            },
        ),
    ]
