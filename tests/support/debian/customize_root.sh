#!/bin/sh
# Finishes the private Debian root in the directory $1. mmdebstrap runs this script as a hook.
set -eu
root=$1

# The hosts cannot reach a mirror, so they get a local repository. Nothing from it is installed.
mkdir -p "$root/srv/debian/partial"
APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install --quiet=2 --download-only \
    -o Dir::Cache::Archives="$root/srv/debian" \
    supervisor python3-venv python3-psutil make zsh fish needrestart cron \
    gunicorn python3-redis redis-server
cd "$root/srv/debian"
for file in *.deb; do
    dpkg-deb --field "$file"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' \
        "$file" "$(stat -c %s "$file")" "$(sha256sum <"$file" | cut -d' ' -f1)"
done >Packages

# root and the user admin can log in to every host with ssh, and admin can use sudo.
chroot "$root" sh -eu <<'INSIDE'
useradd --create-home --shell /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >/etc/ssh/ssh_known_hosts
for user in root admin; do
    su "$user" -c 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519'
done
for user in root admin; do
    cat ~root/.ssh/id_ed25519.pub ~admin/.ssh/id_ed25519.pub |
        su "$user" -c 'cat >~/.ssh/authorized_keys'
done
rm -f /etc/systemd/system/timers.target.wants/*
INSIDE
