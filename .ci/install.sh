# shellcheck shell=bash
# Installs what .ci/run and .ci/nightly need and the machine lacks: from Debian or Ubuntu, from npm, and from conda-forge where
# micromamba or conda is there. A program that WEED or a variable E2E_* names is used instead.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/weedd-ci
conda=$(command -v micromamba || command -v conda || true)

apt_install() {
  step "installing $*"
  local sudo=()
  [ "$(id -u)" -eq 0 ] || sudo=(sudo)
  "${sudo[@]}" apt-get update && "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$@"
}

install_tools() {
  local missing=()
  command -v git >/dev/null || missing+=(git)
  command -v make >/dev/null || missing+=(make)
  command -v gcc >/dev/null || missing+=(gcc libc6-dev)
  command -v curl >/dev/null || missing+=(curl ca-certificates)
  command -v python3 >/dev/null || missing+=(python3) # what follows is for the clients of make e2e
  command -v openssl >/dev/null || missing+=(openssl)
  command -v node >/dev/null || missing+=(nodejs)
  command -v systemd-analyze >/dev/null || missing+=(systemd)
  command -v lintian >/dev/null || missing+=(lintian)
  command -v rpm >/dev/null || missing+=(rpm)
  command -v shellcheck >/dev/null || missing+=(shellcheck)
  command -v man >/dev/null || missing+=(man-db)
  command -v ip >/dev/null || missing+=(iproute2) # for networks of their own in make e2e
  command -v buildah >/dev/null || missing+=(buildah)
  [ ${#missing[@]} -eq 0 ] || apt_install "${missing[@]}"
}

# Browsers for the pages, linters for their scripts, two clients of S3 for JavaScript, and a Prometheus for the alerts. A test that
# lacks one of them says that it has not checked. make lint fails without its linters.
install_watchers() {
  command -v chromium >/dev/null || apt_install chromium || echo "chromium could not be installed" >&2
  command -v firefox-esr >/dev/null || apt_install firefox-esr || echo "firefox-esr could not be installed" >&2
  export NODE_PATH=${NODE_PATH:+$NODE_PATH:}$cache/node_modules PATH=$cache/node_modules/.bin:$PATH
  # In one call: npm removes what an earlier one has installed.
  local libraries=(playwright-core@1.66.1 axe-core@4.14.2 oidc-provider@9.17.0 @aws-sdk/{client-s3,lib-storage,s3-presigned-post,s3-request-presigner}@3.1197.0)
  libraries+=(minio@8.0.7 eslint@10.17.0 @eslint/js@10.0.1 globals@17.16.0 typescript@7.1.2)
  libraries+=(playwright-for-esr@npm:playwright-core@1.64.1) # a later one sends a command that Firefox ESR lacks
  if ! node -e 'process.argv.slice(1).forEach(name => require(name.split("@npm:")[0]))' "${libraries[@]%@*}" 2>/dev/null; then
    step "installing ${libraries[*]} in $cache"
    npm install --prefix "$cache" --no-save --ignore-scripts --no-audit --no-fund "${libraries[@]}" ||
      echo "they could not be installed" >&2
  fi
  command -v prometheus >/dev/null && return
  export PATH=$PATH:$cache/prometheus/usr/bin
  command -v prometheus >/dev/null && return
  step "unpacking Prometheus in $cache" # installed as a package it would run as a service
  (mkdir -p "$cache" && cd "$cache" && apt-get download prometheus && dpkg-deb --extract prometheus_*.deb prometheus && rm prometheus_*.deb) ||
    echo "it could not be fetched" >&2
}

# install_proxy NAME unpacks a proxy for make e2e, which names it as not checked if it is missing.
install_proxy() {
  local name=$1 version=-v libraries
  [ "$name" != caddy ] || version=version
  export PATH=$PATH:$cache/$name/usr/sbin:$cache/$name/usr/bin
  "$name" "$version" >/dev/null 2>&1 && return
  step "unpacking $name in $cache" # installed as a package it would run as a service
  mapfile -t libraries < <(apt-cache depends "$name" | sed -n 's/^ *Depends: \(lib.*\)/\1/p')
  (apt_install "${libraries[@]}" && mkdir -p "$cache" && cd "$cache" && apt-get download "$name" &&
    dpkg-deb --extract "$name"_*.deb "$name" && rm "$name"_*.deb && "$name" "$version") ||
    { rm -rf "${cache:?}/$name"; echo "it could not be fetched" >&2; }
}

# Any Go since 1.21 fetches the version that go.mod asks for by itself.
install_go() {
  command -v go >/dev/null && return
  local version arch dir
  version=$(awk '$1 == "go" { print $2 }' go.mod)
  case "$(uname -m)" in
    x86_64) arch=amd64 ;;
    aarch64) arch=arm64 ;;
    *) echo "no Go here, and no known archive for $(uname -m)" >&2; exit 1 ;;
  esac
  dir=$cache/go$version
  step "installing Go $version in $dir"
  if [ ! -x "$dir/go/bin/go" ]; then
    mkdir -p "$dir"
    curl --fail --silent --show-error --location "https://go.dev/dl/go$version.linux-$arch.tar.gz" | tar -xz -C "$dir"
  fi
  export PATH=$dir/go/bin:$PATH
}

# What the playbooks and the lab need. Without root the static checks may do.
install_ansible() {
  command -v ansible-lint >/dev/null && command -v yamllint >/dev/null && command -v shellcheck >/dev/null && ansible/lab/lab can 2>/dev/null && return
  [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null || return 0
  step "installing what the playbooks and the lab need"
  apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends ansible-core ansible-lint yamllint \
    shellcheck systemd-container mmdebstrap debian-archive-keyring nftables iproute2 openssh-client e2fsprogs procps python3 ||
    echo "not everything could be installed" >&2
}

# SeaweedFS, and two clients for its S3 gateway. WEED stays empty if it cannot be had.
install_seaweedfs() {
  local version=4.18 dir
  dir=$cache/seaweedfs-$version
  if [ -z "${WEED:-}" ]; then
    if ! "$dir/bin/weed" version >/dev/null 2>&1 && [ -n "$conda" ]; then
      step "installing SeaweedFS $version in $dir"
      rm -rf "$dir"
      "$conda" create -y -p "$dir" --override-channels -c conda-forge "seaweedfs=$version" </dev/null || echo "it could not be installed" >&2
    fi
    "$dir/bin/weed" version >/dev/null 2>&1 || return 0
    export WEED=$dir/bin/weed
  fi
  { command -v rclone && command -v restic; } >/dev/null || apt_install rclone restic || echo "they could not be installed" >&2
}

# install_from_conda DIR PACKAGE... puts exactly these packages of conda-forge into DIR, unless they are
# there. It fails if they cannot be had.
install_from_conda() {
  local dir=$1
  shift
  [ "$(cat "$dir/installed" 2>/dev/null)" != "$*" ] || return 0
  [ -n "$conda" ] || return 1
  step "installing $* in $dir"
  rm -rf "$dir"
  if ! "$conda" create -y -q -p "$dir" --override-channels -c conda-forge "$@" </dev/null; then
    echo "they could not be installed" >&2
    return 1
  fi
  echo "$*" >"$dir/installed"
}

# Clients of S3 for make e2e, which names those that are missing. They stay out of PATH, so that
# the other tests keep their python3, rclone and restic.
install_s3_clients() {
  command -v age >/dev/null || apt_install age || echo "age could not be installed" >&2 # to read a backup without weedd
  local dir=$cache/s3-clients
  local packages=(python=3.12 awscli=2.36.47 boto3=1.43.107 minio-client=2025.08.13.08.35.41 opentofu=1.11.5 rclone=1.73.3 restic=0.18.1 s3cmd=2.4.0)
  packages+=(bun=1.3.11 minio=7.2.20)
  if [ -z "${E2E_S3_CLIENTS:-}" ] && install_from_conda "$dir" "${packages[@]}"; then
    export E2E_S3_CLIENTS=$dir/bin
  fi
}

# MinIO and Garage for the tests with other stores, and Terraform's provider for AWS, which has 1.3 GB.
install_peers() {
  ! install_from_conda "$cache/minio" minio-server=2025.01.20.14.49.07 || export E2E_MINIO=${E2E_MINIO:-$cache/minio/bin/minio}
  ! install_from_conda "$cache/minio-oldest" minio-server=2023.08.23.10.07.06 || export E2E_OLD_MINIO=${E2E_OLD_MINIO:-$cache/minio-oldest/bin/minio}
  ! install_from_conda "$cache/garage" garage=2.2.0 || export E2E_GARAGE=${E2E_GARAGE:-$cache/garage/bin/garage}
  ! install_from_conda "$cache/provider" terraform-provider-aws=6.46.0 || export E2E_AWS_PROVIDER=${E2E_AWS_PROVIDER:-$cache/provider/plugins}
}

# A mail relay and ntfy for make alerts, which names them as not checked if they are missing.
install_channels() {
  dpkg -s python3-aiosmtpd >/dev/null 2>&1 || apt_install python3-aiosmtpd || echo "aiosmtpd could not be installed" >&2
  ! install_from_conda "$cache/ntfy" ntfy=2.21.0 || export E2E_NTFY=${E2E_NTFY:-$cache/ntfy/bin/ntfy}
}

# PostgreSQL, pgBackRest and barman-cloud for make backup-programs, which names them as not checked if they are missing. They are
# only unpacked, because the packages would start a server. They run as nobody, who cannot read root's cache.
install_postgres() {
  local dir=/var/cache/weedd-ci/postgres server packages needed missing=()
  [ -z "${E2E_POSTGRES:-}" ] && [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null || return 0
  if [ ! -e "$dir/installed" ]; then
    step "unpacking PostgreSQL, pgBackRest and barman-cloud in $dir"
    apt-get update || true
    server=$(apt-cache depends postgresql | sed -n 's/^ *Depends: \(postgresql-[0-9]*\)$/\1/p') || true
    packages=("$server" "${server/-/-client-}" pgbackrest barman-cli-cloud python3-barman)
    for needed in $(apt-cache depends "${packages[@]}" | sed -nE '/barman/d; s/^ *Depends: ((lib|python3-).*)/\1/p' | sort -u); do
      dpkg -s "$needed" >/dev/null 2>&1 || missing+=("$needed")
    done
    ({ [ ${#missing[@]} -eq 0 ] || apt_install "${missing[@]}"; } && umask 022 && mkdir -p "$dir" && cd "$dir" &&
      apt-get download "${packages[@]}" && printf '%s\n' ./*.deb | xargs -I{} dpkg-deb --extract {} . && rm ./*.deb && touch installed) ||
      { rm -rf "$dir"; echo "they could not be fetched" >&2; return 0; }
  fi
  export E2E_POSTGRES=$dir
}

# helm and the control plane of Kubernetes for make e2e-helm, which names what is missing.
install_kubernetes() {
  local dir=$cache/kubernetes
  if [ -z "${E2E_KUBERNETES:-}" ] && install_from_conda "$dir" kubernetes-helm=4.2.0 kubernetes-server=1.34.3 etcd=3.4.16; then
    export E2E_KUBERNETES=$dir/bin
  fi
}

# ruff and mypy for make lint. They come last in PATH, so that the other tests keep their python3.
install_python_linters() {
  local dir=$cache/python-linters
  ! install_from_conda "$dir" ruff=0.16.9 mypy=2.3.0 || export PATH=$PATH:$dir/bin
}

install_actionlint() {
  local dir=$cache/actionlint
  ! install_from_conda "$dir" actionlint=1.7.12 || export PATH=$PATH:$dir/bin
}

# podman and Docker Compose for make e2e, which names them as not checked if they are missing. conda-forge lacks
# the server for the names of containers.
install_podman() {
  local dir=$cache/podman
  [ -z "${E2E_PODMAN:-}" ] && [ "$(id -u)" -eq 0 ] || return 0
  install_from_conda "$dir" podman=5.8.2 runc=1.4.1 docker-compose=5.5.1 || return 0
  export E2E_PODMAN=$dir
  command -v iptables >/dev/null || apt_install iptables || echo "iptables could not be installed" >&2
  [ -x "$dir/lib/podman/aardvark-dns" ] ||
    (cd "$dir" && apt-get download aardvark-dns && dpkg-deb --extract aardvark-dns_*.deb dns && mv dns/usr/lib/podman/aardvark-dns lib/podman/) ||
    echo "aardvark-dns could not be fetched" >&2
}

install_for_tests() {
  install_watchers
  install_proxy haproxy
  install_proxy nginx
  install_proxy caddy
  install_seaweedfs
  install_s3_clients
  install_podman
  install_python_linters
  install_actionlint
  install_ansible
}

install_for_build() {
  install_tools
  install_go
  step "$(go version), $(nproc) cores"
  go mod download
  go mod verify

  # The compiler is a fifth faster if it collects no garbage. Tests and daemons keep their setting.
  GOFLAGS=$(printf "%s '%s'" "$(go env GOFLAGS)" '-toolexec=env GOGC=off GOMEMLIMIT=2GiB')
  export GOFLAGS
}
