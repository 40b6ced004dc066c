from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0031_clock_readings'),
    ]

    operations = [
        migrations.CreateModel(
            name='AbsentChanges',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('actor', models.BigIntegerField()),
                ('low', models.BigIntegerField()),
                ('high', models.BigIntegerField()),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['actor', 'low'], name='replication_absent_changes')],
            },
        ),
    ]
