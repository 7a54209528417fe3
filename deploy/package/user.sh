#!/bin/sh
# Creates the service's user and group. This runs before the package's files are installed, because
# some of them belong to that user or group.
set -e
getent group minikv >/dev/null || groupadd --system minikv
getent passwd minikv >/dev/null ||
	useradd --system --gid minikv --home-dir /var/lib/minikv --no-create-home --shell /usr/sbin/nologin --comment 'minikv object store' minikv
