#!/bin/sh
# Boots a host: boot.sh ROOT DIRECTORY NAME HOSTS. It runs as PID 1 of new namespaces.
#
# ROOT stays unchanged, because the host writes to an overlay in DIRECTORY. All mounts are private,
# so they disappear with the host. The kernel's settings are read-only for it.
set -eu

cd "$2"
mkdir -p upper work root
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
cd root

mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
cat proc/sys/kernel/random/uuid >../boot_id
mount --bind -o ro ../boot_id proc/sys/kernel/random/boot_id
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom tty; do
    cp -a "/dev/$device" dev/
done
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx

if [ -d "$2/../shared" ]; then  # storage that all hosts share
    mkdir -p srv/shared
    mount --bind "$2/../shared" srv/shared
fi

echo "$3" >etc/hostname
hostname "$3"
echo "$4" >etc/hosts

pivot_root . mnt
umount --lazy /mnt
exec env -i container=other setpriv --bounding-set=-sys_module,-sys_rawio,-sys_time /sbin/init
