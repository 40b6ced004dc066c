from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0021_openings_and_refusals'),
    ]

    operations = [
        migrations.CreateModel(
            name='ClaimedBucket',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('region', models.CharField(max_length=63)),
                ('account', models.CharField(max_length=64)),
                ('bucket', models.CharField(max_length=63)),
                ('unsent', models.CharField(choices=[('', 'Nothing'), ('save', 'Save'), ('delete', 'Delete')], default='', editable=False, max_length=6)),
            ],
            options={
                'constraints': [models.UniqueConstraint(fields=('region', 'bucket', 'account'), name='replication_one_claim')],
            },
        ),
        migrations.CreateModel(
            name='ReplicationGrant',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('region', models.CharField(max_length=63)),
                ('account', models.CharField(db_index=True, max_length=64, verbose_name='team')),
                ('buckets', models.JSONField(blank=True, default=list, help_text='Existing buckets at an S3 endpoint that the account may name. * is any text.')),
                ('is_from_upgrade', models.BooleanField(default=False, editable=False, help_text='It was made for rules that the account had before grants were needed.')),
                ('granted_by', models.CharField(blank=True, default='', editable=False, max_length=150)),
                ('granted_at', models.DateTimeField(editable=False)),
                ('unsent', models.CharField(choices=[('', 'Nothing'), ('save', 'Save'), ('delete', 'Delete')], default='', editable=False, max_length=6)),
            ],
            options={
                'ordering': ['region', 'account'],
                'constraints': [models.UniqueConstraint(fields=('region', 'account'), name='replication_one_grant')],
            },
        ),
    ]
