from django.db import migrations, models


class Migration(migrations.Migration):

    initial = True

    dependencies = [
    ]

    operations = [
        migrations.CreateModel(
            name='NotificationTarget',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('name', models.CharField(max_length=63, unique=True)),
                ('endpoint', models.TextField()),
                ('topic', models.TextField()),
                ('exchange', models.TextField()),
                ('sealed_secret', models.TextField()),
                ('accounts', models.JSONField()),
                ('is_enabled', models.BooleanField()),
                ('retention_days', models.PositiveIntegerField()),
                ('queue_limit', models.PositiveIntegerField()),
                ('sending_until', models.FloatField(default=0.0)),
                ('next_attempt_at', models.FloatField(default=0.0)),
                ('failures', models.PositiveIntegerField(default=0)),
                ('error', models.TextField(default='')),
                ('dropped', models.BigIntegerField(default=0)),
                ('dropped_at', models.FloatField(default=0.0)),
            ],
            options={
                'ordering': ['name'],
            },
        ),
        migrations.CreateModel(
            name='Notification',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('target', models.CharField(max_length=63)),
                ('hlc', models.BigIntegerField()),
                ('stream', models.CharField(max_length=32)),
                ('number', models.BigIntegerField()),
                ('rule_id', models.TextField()),
                ('facts', models.TextField()),
            ],
            options={
                'indexes': [models.Index(fields=['target', 'hlc'], name='notifications_order')],
                'constraints': [models.UniqueConstraint(fields=('target', 'stream', 'number'), name='notifications_one_number')],
            },
        ),
        migrations.CreateModel(
            name='Stream',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('target', models.CharField(max_length=63)),
                ('name', models.CharField(max_length=32)),
                ('last_number', models.BigIntegerField(default=0)),
                ('last_hlc', models.BigIntegerField(default=0)),
                ('done', models.JSONField(null=True)),
            ],
            options={
                'constraints': [models.UniqueConstraint(fields=('target', 'name'), name='notifications_one_stream')],
            },
        ),
    ]
