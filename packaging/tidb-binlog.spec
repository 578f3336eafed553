# packaging/build defines the version, and the directory with the files of the .deb.
%global __os_install_post %{nil}
%global _build_id_links none
# Every rpm can unpack gzip.
%global _binary_payload w9.gzdio

Name: tidb-binlog
Version: %{version}
Release: 1
Summary: Record, replicate and restore the changes of a TiDB cluster
License: Apache-2.0
AutoReqProv: no
Requires: ca-certificates, tzdata
Requires(pre): /usr/sbin/useradd

%description
Pump stores the binlogs of TiDB, drainer replicates them to another database, and reparo restores a database to any moment.

%install
mkdir -p %{buildroot}
cp -a %{staged}/. %{buildroot}
mv %{buildroot}/lib %{buildroot}/usr/lib
mv %{buildroot}/usr/share/zsh/vendor-completions %{buildroot}/usr/share/zsh/site-functions

%pre
getent passwd tidb-binlog >/dev/null || useradd --system --user-group --home-dir /var/lib/tidb-binlog --shell /sbin/nologin tidb-binlog

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl disable --quiet --now tidb-pump tidb-drainer tidb-arbiter
fi

%posttrans
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl try-restart tidb-pump tidb-drainer tidb-arbiter || echo "Not all services have restarted: see systemctl status tidb-pump tidb-drainer tidb-arbiter"
fi

%files
%dir /etc/tidb-binlog
%config(noreplace) /etc/tidb-binlog/pump.toml
%config(noreplace) %attr(640, root, tidb-binlog) /etc/tidb-binlog/drainer.toml
%config(noreplace) %attr(640, root, tidb-binlog) /etc/tidb-binlog/arbiter.toml
/usr/bin/*
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/*
/usr/share/doc/tidb-binlog
/usr/share/fish/vendor_completions.d/*
/usr/share/man/man1/*
/usr/share/tidb-binlog
/usr/share/zsh/site-functions/*
