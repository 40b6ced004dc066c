"""`/api/minio/`: the dry run of an import from MinIO, and the import."""

from rest_framework.request import Request
from rest_framework.views import APIView

from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path
from rs3gw.importing.minio import key_api, services, takeover_api
from rs3gw.importing.minio.import_report import Item, Report
from rs3gw.importing.minio.import_request import ImportRequest, MinioOrderSerializer

serializer_of(Item, "MinioItem")
ReportSerializer = serializer_of(Report, "MinioReport")


class PlanView(APIView):
    access = Access(change="s3.change_accesskey")

    @operation("minio_plan", body=MinioOrderSerializer, answer=ReportSerializer)
    def post(self, request: Request, data: Data) -> Report:
        """Show what an import from MinIO would create and what does not fit; change nothing."""
        return services.run_import(ImportRequest(**data), is_dry_run=True)


class ImportView(APIView):
    access = Access(change="s3.change_accesskey")

    @operation("minio_import", body=MinioOrderSerializer, answer=ReportSerializer)
    def post(self, request: Request, data: Data) -> Report:
        """Create MinIO's buckets, users, groups and policies, and start to copy its objects."""
        return services.run_import(
            ImportRequest(**data, author=request.user.get_username()), is_dry_run=False
        )


urlpatterns = [
    api_path("minio/plan/", PlanView.as_view(), name="minio-plan"),
    api_path("minio/import/", ImportView.as_view(), name="minio-import"),
    *takeover_api.urlpatterns,
    *key_api.urlpatterns,
]
