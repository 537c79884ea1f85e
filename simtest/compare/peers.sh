#!/usr/bin/env bash
# Starts Dovecot and two Postfix instances with their default settings, and prints the process IDs of their masters:
# Dovecot, home, entry. The compare program runs this script inside the Debian root.
#
#   peers.sh DIRECTORY PORT PASSWORD ADDRESS...
#
#   PORT      Postfix "entry" relays everything to "home"
#   PORT + 1  Postfix "home" delivers bench.test to Dovecot over LMTP, and queues and then discards discard.test
#   PORT + 2  IMAP
#   PORT + 3  IMAP with TLS
#
# If HOME_ADDRESS is set, "entry" starts in the network namespace that is open as file 3. It reaches "home" at that address,
# with TLS, and keeps its connections open.
set -euo pipefail
dir=$1 port=$2 password=$3
shift 3
home=${HOME_ADDRESS:-127.0.0.1}

mkdir -p "$dir"/{mail,log}
trap 'tail -n 5 "$dir"/log/* >&2' ERR
echo '127.0.0.1 localhost' >/etc/hosts
id vmail >/dev/null 2>&1 || useradd --system vmail
chown vmail: "$dir/mail"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench.test \
  -keyout "$dir/tls.key" -out "$dir/tls.crt" 2>"$dir/log/openssl"
for address in "$@"; do
  echo "$address:{PLAIN}$password::::::" >>"$dir/users"
  echo "$address x" >>"$dir/recipients"
done

# configure_postfix NAME ADDRESS:PORT takes further settings from standard input.
configure_postfix() {
  local base=$dir/$1
  mkdir -p "$base"/{etc,queue,data}
  chown postfix "$base/data"
  cat - >"$base/etc/main.cf"
  cat >>"$base/etc/main.cf" <<END
compatibility_level = 3.6
myhostname = $1.peers.test
mydestination =
local_recipient_maps =
alias_maps =
queue_directory = $base/queue
data_directory = $base/data
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mynetworks = 127.0.0.0/8
smtpd_relay_restrictions = permit_mynetworks, reject_unauth_destination
maillog_file = $dir/log/$1
maillog_file_prefixes = $dir/log
mailbox_size_limit = 0
message_size_limit = 52428800
smtpd_tls_security_level = may
smtpd_tls_chain_files = $dir/tls.key, $dir/tls.crt
smtp_tls_security_level =
END
  cat >"$base/etc/master.cf" <<END
$2 inet n - n - - smtpd
pickup   unix       n - n 60    1 pickup
cleanup  unix       n - n -     0 cleanup
qmgr     unix       n - n 300   1 qmgr
tlsmgr   unix       - - n 1000? 1 tlsmgr
tlsproxy unix       - - n -     0 tlsproxy
rewrite  unix       - - n -     - trivial-rewrite
bounce   unix       - - n -     0 bounce
defer    unix       - - n -     0 bounce
trace    unix       - - n -     0 bounce
verify   unix       - - n -     1 verify
flush    unix       n - n 1000? 0 flush
proxymap unix       - - n -     - proxymap
smtp     unix       - - n -     - smtp
relay    unix       - - n -     - smtp
error    unix       - - n -     - error
retry    unix       - - n -     - error
discard  unix       - - n -     - discard
lmtp     unix       - - n -     - lmtp
anvil    unix       - - n -     1 anvil
scache   unix       - - n -     1 scache
postlog  unix-dgram n - n -     1 postlogd
END
}

configure_postfix entry "127.0.0.1:$port" <<END
relay_domains = bench.test
relay_transport = relay:[$home]:$((port + 1))
END
configure_postfix home "$home:$((port + 1))" <<END
virtual_mailbox_domains = bench.test
virtual_mailbox_maps = hash:$dir/recipients
virtual_transport = lmtp:unix:private/dovecot-lmtp
relay_domains = discard.test
transport_maps = inline:{ discard.test=discard: }
END

at_entry=()
if [ -n "${HOME_ADDRESS:-}" ]; then
  at_entry=(nsenter --net=/proc/self/fd/3)
  postconf -c "$dir/home/etc" "inet_interfaces = $home" "mynetworks = ${home%.*}.0/24" smtpd_tls_security_level=encrypt \
    smtpd_peername_lookup=no in_flow_delay=0
  postconf -c "$dir/entry/etc" smtp_tls_security_level=encrypt smtp_tls_connection_reuse=yes \
    "smtp_tls_session_cache_database = btree:$dir/entry/data/sessions" smtp_connection_cache_destinations=static:all \
    smtp_connection_cache_time_limit=100s connection_cache_ttl_limit=100s smtp_connection_reuse_time_limit=1h in_flow_delay=0
fi

cat >"$dir/dovecot.conf" <<END
dovecot_config_version = 2.4.0
dovecot_storage_version = 2.4.0
base_dir = $dir/run
state_dir = $dir/state
log_path = $dir/log/dovecot
protocols = imap lmtp
listen = 127.0.0.1
mail_uid = vmail
mail_gid = vmail
mail_home = $dir/mail/%{user | username}
mail_driver = mdbox
mail_path = ~/mdbox
auth_allow_cleartext = yes
ssl_server_cert_file = $dir/tls.crt
ssl_server_key_file = $dir/tls.key
namespace inbox {
  inbox = yes
}
passdb passwd-file {
  passwd_file_path = $dir/users
}
userdb passwd-file {
  passwd_file_path = $dir/users
}
service imap-login {
  inet_listener imap {
    port = $((port + 2))
  }
  inet_listener imaps {
    port = $((port + 3))
  }
}
service lmtp {
  unix_listener $dir/home/queue/private/dovecot-lmtp {
    mode = 0600
    user = postfix
    group = postfix
  }
}
END

# Postfix waits if its configuration is less than a few seconds old.
touch -d '1 minute ago' "$dir"/{entry,home}/etc/*
postmap -c "$dir/home/etc" "hash:$dir/recipients"
{
  "${at_entry[@]}" postfix -c "$dir/entry/etc" start
  postfix -c "$dir/home/etc" start
  dovecot -c "$dir/dovecot.conf"
} >"$dir/log/start" 2>&1
for _ in {1..600}; do # Dovecot writes the file after it has detached
  [ -s "$dir/run/master.pid" ] || sleep 0.05
done
cat "$dir/run/master.pid" "$dir"/{home,entry}/queue/pid/master.pid
