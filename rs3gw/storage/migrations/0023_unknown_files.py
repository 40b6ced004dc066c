from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0022_conflict_reasons'),
    ]

    operations = [
        migrations.CreateModel(
            name='UnknownFile',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('store', models.CharField(max_length=32)),
                ('name', models.CharField(max_length=128)),
                ('size_bytes', models.BigIntegerField()),
                ('written_at', models.DateTimeField()),
                ('may_be_interrupted', models.BooleanField(default=False)),
                ('is_released', models.BooleanField(default=False)),
            ],
            options={
                'default_permissions': (),
                'constraints': [models.UniqueConstraint(fields=('store', 'name'), name='storage_one_unknown_file')],
            },
        ),
    ]
