#!/bin/bash
# The first process of a machine, in new namespaces: boot.sh FOLDER LAYER[:LAYER...] SHARE
# It builds the machine's file system, and becomes systemd. What the machine writes stays in FOLDER.
set -euo pipefail
cd "$1"
name=${1##*/}
rm -rf work
mkdir -p changes work root containers
mount -t overlay overlay -o "volatile,lowerdir=$2,upperdir=changes,workdir=work" root
cd root
mkdir -p share var/lib/containers
mount --bind "$3" share
# Podman's overlays cannot lie on another one.
mount --bind ../containers var/lib/containers

# The kernel is the host's: the machine sees none of its disks, and changes only its own network.
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
for device in full null random tty urandom zero; do
    cp -a "/dev/$device" dev/
done
for unit in getty.target timers.target systemd-binfmt.service proc-sys-fs-binfmt_misc.automount \
    sys-kernel-{config,debug,tracing}.mount podman{,-auto-update,-restart}.service podman.socket; do
    ln -sf /dev/null "etc/systemd/system/$unit"
done

echo "$name" >etc/hostname
[[ -e ../changes/etc/machine-id ]] || : >etc/machine-id
pivot_root . media
umount --lazy /media
mount --make-rshared /
exec env -i container=other setpriv \
    --bounding-set -audit_control,-audit_read,-sys_module,-sys_rawio,-sys_time,-syslog,-wake_alarm /sbin/init
