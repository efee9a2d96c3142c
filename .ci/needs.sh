# shellcheck shell=bash
# Checks and installs what the stages of .ci/run need.

# retry COMMAND...: for downloads, which may fail for a moment.
retry() { "$@" || { sleep 5; "$@"; } || { sleep 20; "$@"; }; }

# installed PACKAGE looks for the package's program, so that it also works on other distributions.
installed() {
  local PATH=$PATH:/usr/sbin:/sbin
  case $1 in
    chromium) command -v chromium chromium-browser google-chrome ;;
    default-jdk-headless) command -v javac ;;
    e2fsprogs) command -v mkfs.ext4 ;;
    influxdb) command -v influxd ;;
    iproute2) command -v ip ;;
    mariadb-client-core) command -v mariadb mysql ;;
    mariadb-server-core) command -v mariadbd mysqld ;;
    maven) command -v mvn ;;
    mosquitto-clients) command -v mosquitto_pub ;;
    postgresql) compgen -G '/usr/lib/postgresql/*/bin/initdb' ;;
    python3-venv) python3 -c 'import ensurepip' ;;
    qemu-user-static) command -v qemu-arm-static ;;
    tinyproxy-bin) command -v tinyproxy ;;
    *) command -v "$1" ;;
  esac >/dev/null 2>&1
}

# absent NEED... prints the packages among the needs that are not installed.
absent() {
  local need
  for need in "$@"; do
    [ "$need" = root ] || installed "$need" || echo "$need"
  done
}

# lacking NEED... prints the reason and fails if this machine cannot provide all needs.
lacking() {
  local packages
  packages=$(absent "$@" | xargs)
  if [[ " $* " == *" root "* && $EUID != 0 ]]; then
    echo "needs root"
  elif [ -n "$packages" ] && { [ "$EUID" != 0 ] || ! command -v apt-get >/dev/null; }; then
    echo "needs root and apt-get to install: $packages"
  else
    return 0
  fi
  return 1
}

# install_packages NEED...
install_packages() {
  # These packages start a server and enable it at boot. The tests start their own.
  local package options servers=" prometheus pgbouncer influxdb victoria-metrics swupdate "
  for package in $(absent "$@"); do
    echo "== installing $package"
    [ -n "${apt_updated:-}" ] || retry apt-get update -qq || return
    apt_updated=yes options=()
    [[ $servers != *" $package "* && $package != npm && $package != ceph-* ]] ||
      options=(--no-install-recommends)
    DEBIAN_FRONTEND=noninteractive retry apt-get install -y -qq "${options[@]}" "$package" >/dev/null || return
    if [[ $servers == *" $package "* ]]; then
      service "$package" stop >/dev/null || true
      update-rc.d "$package" disable >/dev/null || true
    fi
  done
}
