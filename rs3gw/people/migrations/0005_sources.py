from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("people", "0004_members"),
    ]

    operations = [
        migrations.CreateModel(
            name="EndedSource",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("source", models.CharField(max_length=64, unique=True)),
                ("is_published", models.BooleanField(db_index=True, default=False)),
            ],
            options={
                "default_permissions": (),
            },
        ),
        migrations.AddField(
            model_name="apitoken",
            name="sources",
            field=models.JSONField(default=None, editable=False, null=True),
        ),
        migrations.AddField(
            model_name="person",
            name="is_password_given",
            field=models.BooleanField(db_default=None, default=None, null=True),
        ),
        migrations.AddField(
            model_name="person",
            name="login_id",
            field=models.CharField(db_default="", default="", max_length=64),
        ),
        migrations.AddField(
            model_name="person",
            name="part_digests",
            field=models.JSONField(default=None, null=True),
        ),
        migrations.AddField(
            model_name="person",
            name="password_generation",
            field=models.BigIntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name="person",
            name="sign_on_id",
            field=models.CharField(db_default="", default="", max_length=24),
        ),
    ]
