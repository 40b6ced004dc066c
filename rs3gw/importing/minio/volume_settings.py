"""Reads the configuration, the users and the bucket settings from the drives of a stopped MinIO.

rs3gw needs these settings when it takes over MinIO's drives. A `Volume` is all the drives of one
MinIO.

MinIO keeps its settings in files below the system folder `.minio.sys`, but stores each file like an
object. For example, `config/config.json` is really a folder on every drive, with erasure-coded
content. So a "file" here is such an object, named by its path within the system folder, and is read
with the same code as clients' objects. This module reads and decrypts the files, and the module
`stored_settings` parses their content.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from rs3gw.common.environment import minio_drives, minio_variables
from rs3gw.common.environment.minio_drives import MASTER_KEY_VARIABLE, SYSTEM_FOLDER
from rs3gw.importing.core import minio_formats
from rs3gw.importing.drives import scan
from rs3gw.importing.drives.core import sealed_data, stored_objects
from rs3gw.importing.drives.core.stored_objects import Unreadable
from rs3gw.importing.drives.version_reads import VersionReader
from rs3gw.importing.drives.volume import Volume, VolumeUnusable
from rs3gw.importing.minio.core import known_settings, stored_settings
from rs3gw.importing.minio.core.exports import SHAPE_ERRORS, Iam
from rs3gw.importing.minio.core.known_settings import Treatment
from rs3gw.importing.minio.core.server_config import ServerConfig
from rs3gw.storage.core.objects import NULL_VERSION

# The folder with MinIO's users, groups, policies and keys.
_IAM = "config/iam"


@dataclass(frozen=True, slots=True)
class StoredSettings:
    """Reads the settings on the drives of `volume`.

    The public methods raise `VolumeUnusable` for a file that exists but cannot be read.
    """

    volume: Volume

    def pools(self) -> list[str]:
        """Return the argument of `minio server` for each pool (group of drives) that MinIO used.

        The result is empty if the drives have no `pool.bin`, in which MinIO records its pools.
        """
        with _reading("pool.bin"):
            data = self._read("pool.bin")
            return stored_settings.pools_in_use(data) if data else []

    def has_config(self) -> bool:
        """Return whether the drives have `config.json`, which MinIO writes at its first start."""
        return self._is_file("config/config.json")

    def config(self) -> ServerConfig:
        """Return MinIO's server configuration, together with its environment variables."""
        variables = minio_variables.current()
        name = "config/config.json"
        with _reading(name):
            return stored_settings.server_config(self._read_json(name), variables)

    def bucket_files(self, bucket: str) -> dict[str, bytes]:
        """Return a bucket's settings as the files that MinIO's bucket export would have.

        The result has each file's content by its name. It is empty if MinIO stored no settings.
        """
        name = f"buckets/{bucket}/.metadata.bin"
        with _reading(name):
            data = self._read(name)
            return stored_settings.bucket_files(data) if data else {}

    def iam(self) -> Iam:
        """Return MinIO's users, groups, policies and keys (IAM).

        These are read from the files in `config/iam`. The result also reports each file below
        `config` that rs3gw does not know. Such a file might have limited access in MinIO, so the
        access keys that it may concern are imported disabled.
        """
        format_path = f"{_IAM}/format.json"
        with _reading(format_path):
            stored_settings.check_iam_format(self._read_json(format_path))
        iam_files, unknown_files = {}, []
        for name in self._names_below("config", is_required=True):
            name_in_iam_folder = name.removeprefix("iam/")
            # The treatment is `UNKNOWN` for a name that is not in the table of known files.
            treatment = known_settings.look_up(known_settings.CONFIG_FILES, name)
            path = f"config/{name}"
            with _reading(path):
                if name.startswith("iam/") and stored_settings.is_iam_file(name_in_iam_folder):
                    iam_files[name_in_iam_folder] = self._read_json(path)
                elif treatment is Treatment.UNKNOWN and self._is_file(path):
                    unknown_files.append(name)
        # A folder without a readable version, such as that of a deleted file, was read as b"".
        present_files = {name: data for name, data in iam_files.items() if data}
        with _reading(_IAM):
            return stored_settings.iam(present_files, unknown_files)

    def open_uploads(self) -> int:
        """Return the number of incomplete multipart uploads."""
        # Each upload is a folder two levels below `multipart`, so its path has one slash.
        return sum(name.count("/") == 1 for name in self._names_below("multipart"))

    def _names_below(self, folder: str, *, is_required: bool = False) -> set[str]:
        """Return the paths of all folders below `.minio.sys/FOLDER`, relative to that folder.

        A folder counts if any drive has it. Since each file is stored as a folder, the result has
        the names of files as well as those of plain folders; `_is_file` tells them apart.
        """
        names: set[str] = set()
        # Walk the tree one level at a time. `prefixes` has the folders of the present level.
        prefixes = [""]
        drives = tuple(self.volume.drives)
        while prefixes:
            # For each of these places, `read_folders` returns one listing per drive.
            places = [(drives, f"{SYSTEM_FOLDER}/{folder}/{prefix}") for prefix in prefixes]
            found = dict(zip(prefixes, scan.read_folders(places), strict=True))
            if is_required:
                for prefix, listings in found.items():
                    self._require_listed(f"{folder}/{prefix}", listings)
            subfolders = {
                prefix + name
                for prefix, listings in found.items()
                for listing_of_one_drive in listings
                for name in listing_of_one_drive.folders
            }
            names |= subfolders
            prefixes = [f"{name}/" for name in subfolders]
        return names

    def _require_listed(self, folder: str, listings: Sequence[scan.Folder]) -> None:
        """Refuse a folder that most drives of a set cannot list: it may hide users or policies."""
        by_drive = zip(self.volume.drives, listings, strict=True)
        failed = {drive for drive, listing in by_drive if not listing.is_listed}
        if any(2 * len(failed.intersection(drives)) > len(drives) for drives in self.volume.sets):
            raise VolumeUnusable(f"{SYSTEM_FOLDER}/{folder} cannot be listed.")

    def _is_file(self, name: str) -> bool:
        """Return whether a path in the system folder is a file (an object), not a plain folder.

        An object with damaged metadata, for which `versions` raises `ValueError`, counts as a file.
        """
        try:
            return bool(self.volume.versions(SYSTEM_FOLDER, name))
        except ValueError:
            return True

    def _read(self, name: str) -> bytes:
        """Return the content of a file in MinIO's system folder, or b"" if the file is absent.

        A file that may exist, but whose metadata too few drives have intact, does not count as
        absent. `versions` raises `ValueError` for it, which `_reading` turns into `VolumeUnusable`.
        """
        # The system folder has no versioning, so a file is its null version.
        found = self.volume.versions(SYSTEM_FOLDER, name).get(NULL_VERSION)
        if found is None:
            return b""
        # `found` also says where the version's data is on the drives. `found.held.version` is the
        # version's metadata, whose `stored` describes the content.
        version = found.held.version
        is_delete_marker = version.stored is None
        if is_delete_marker:
            return b""
        # No master key is needed, because the object has no server-side encryption. MinIO encrypts
        # some files before it stores them, and `_read_json` decrypts those.
        opened = stored_objects.open_object(SYSTEM_FOLDER, name, version, master=None)
        reader = VersionReader(opened, found)
        # `is_strict` makes the reader verify the bytes, so that this method need not.
        return b"".join(reader.read(start=0, length=opened.listed.size_bytes, is_strict=True))

    def _read_json(self, name: str) -> bytes:
        """Return the text of a JSON file, decrypted if necessary; b"" if the file is absent.

        A file has one of three forms: "sealed" (encrypted with a key), plain JSON, or encrypted
        with the name and password of MinIO's root user. A sealed file can be read only if the key
        is MinIO's master key, and not if the key is kept by KES, MinIO's key server.
        """
        data = self._read(name)
        if sealed_data.is_sealed_file(data):
            if self.volume.master_key is None:
                raise ValueError(f"it is encrypted by KES, or {MASTER_KEY_VARIABLE} is not set")
            return self.volume.master_key.open_file(data, SYSTEM_FOLDER, name)
        is_plain_json = data.startswith(b"{") and data.rstrip().endswith(b"}")
        if is_plain_json or not data:
            return data
        root_user, root_password = map(minio_drives.variable, minio_drives.ROOT_KEY_VARIABLES)
        return minio_formats.decrypt_with_password(data, f"{root_user}:{root_password}")


@contextmanager
def _reading(name: str) -> Iterator[None]:
    """Turn an error in reading or parsing a system file into `VolumeUnusable` with its name."""
    try:
        yield
    except (*SHAPE_ERRORS, Unreadable) as error:
        # `SHAPE_ERRORS` are the built-in errors, such as `TypeError`, that unexpected data causes.
        why = str(error) if isinstance(error, ValueError) else "it has an unknown format"
        raise VolumeUnusable(f"{SYSTEM_FOLDER}/{name} cannot be read: {why}.") from None
