# Gives each node of us-east-1 three disks for large objects (docs/reference/disks.md):
#   docker compose -f docker/compose.yaml -f docker/compose.disks.yaml up -d
# For real disks, replace each volume by the folder where the disk is mounted, such as "/mnt/a:/mnt/disk-1:rslave",
# and let the user 10001 write there. With `rslave`, the node sees a disk that is mounted while it runs.
x-disks: &disks
  RS3GW_BODY_DIRS: /mnt/disk-1,/mnt/disk-2,/mnt/disk-3
  # Any two disks may fail. A node counts its volumes on one drive as one disk.
  RS3GW_INIT_PROTECTION_DISKS: "2"

services:
  east-1:
    environment: *disks
    volumes: ["east-1-disk-1:/mnt/disk-1", "east-1-disk-2:/mnt/disk-2", "east-1-disk-3:/mnt/disk-3"]
  east-2:
    environment: *disks
    volumes: ["east-2-disk-1:/mnt/disk-1", "east-2-disk-2:/mnt/disk-2", "east-2-disk-3:/mnt/disk-3"]
  east-3:
    environment: *disks
    volumes: ["east-3-disk-1:/mnt/disk-1", "east-3-disk-2:/mnt/disk-2", "east-3-disk-3:/mnt/disk-3"]

volumes:
  east-1-disk-1:
  east-1-disk-2:
  east-1-disk-3:
  east-2-disk-1:
  east-2-disk-2:
  east-2-disk-3:
  east-3-disk-1:
  east-3-disk-2:
  east-3-disk-3:
