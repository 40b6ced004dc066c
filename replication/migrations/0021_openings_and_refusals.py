from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('replication', '0020_read_through'),
    ]

    operations = [
        migrations.AddField(
            model_name='replicationregion',
            name='has_same_accounts',
            field=models.BooleanField(db_default=True, default=True, help_text='Accounts of the same name there are the same accounts. If this is off, that region may write only to buckets opened to it, and to copies that it has already made.', verbose_name='same accounts'),
        ),
        migrations.CreateModel(
            name='BucketOpening',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('region', models.CharField(max_length=63)),
                ('bucket', models.CharField(max_length=63)),
                ('account', models.CharField(help_text='The account in that region.', max_length=64)),
                ('owner', models.CharField(help_text="The bucket's owner when it was opened.", max_length=64)),
                ('opened_by', models.CharField(blank=True, default='', max_length=150)),
                ('opened_at', models.DateTimeField()),
            ],
            options={
                'verbose_name': 'opened bucket',
                'ordering': ['bucket', 'region', 'account'],
                'constraints': [models.UniqueConstraint(fields=('region', 'bucket', 'account'), name='replication_one_opening')],
            },
        ),
        migrations.CreateModel(
            name='Refusal',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('region', models.CharField(max_length=63)),
                ('slot', models.PositiveSmallIntegerField()),
                ('bucket', models.CharField(max_length=63)),
                ('account', models.CharField(max_length=64)),
                ('cause', models.CharField(choices=[('not_allowed', 'Not allowed'), ('locked', 'Locked'), ('settings_stay', 'Access settings not applied')], max_length=32)),
                ('message', models.TextField(blank=True, default='')),
                ('key', models.TextField(blank=True, default='')),
                ('count', models.BigIntegerField(default=0)),
                ('first_at', models.DateTimeField()),
                ('last_at', models.DateTimeField()),
            ],
            options={
                'ordering': ['-last_at', 'region', 'slot'],
                'constraints': [models.UniqueConstraint(fields=('region', 'slot'), name='replication_one_refusal')],
            },
        ),
    ]
