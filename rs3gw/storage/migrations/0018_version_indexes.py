import django.db.models.expressions
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('storage', '0017_usage_origins'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='objectversion',
            index=models.Index(models.F('bucket'), models.F('key'), django.db.models.expressions.CombinedExpression(models.F('placing'), '%%', models.Value(2)), models.F('state'), models.F('actor'), models.F('hlc'), models.F('seq'), condition=models.Q(models.Q(('version_id', 'null'), _negated=True), ('placing__lt', 4611686018427387904)), name='storage_ov_writers'),
        ),
        migrations.AddIndex(
            model_name='objectversion',
            index=models.Index(condition=models.Q(('placing__gte', 4611686018427387904)), fields=['bucket', 'key'], name='storage_ov_stand_ins'),
        ),
    ]
