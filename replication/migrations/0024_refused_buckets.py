from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0023_rule_owners'),
    ]

    operations = [
        migrations.CreateModel(
            name='RefusedBucket',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('region', models.CharField(max_length=63)),
                ('bucket', models.CharField(max_length=63)),
                ('destination_bucket', models.CharField(max_length=63)),
                ('reason', models.TextField()),
                ('since', models.DateTimeField()),
            ],
            options={
                'ordering': ['region', 'bucket'],
                'constraints': [models.UniqueConstraint(fields=('region', 'bucket'), name='replication_one_refused_bucket')],
            },
        ),
    ]
