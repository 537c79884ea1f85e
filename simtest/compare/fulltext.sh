#!/usr/bin/env bash
# Turns on the full-text index of a Dovecot that peers.sh has started, and indexes one folder.
#
#   fulltext.sh DIRECTORY ADDRESS FOLDER
set -euo pipefail
config=$1/dovecot.conf

cat >>"$config" <<END
mail_plugins {
  fts = yes
  fts_flatcurve = yes
}
language_filters = lowercase
language_tokenizers = generic email-address
language en {
  default = yes
}
fts flatcurve {
}
fts_search_read_fallback = no
END
doveadm -c "$config" reload
doveadm -c "$config" index -u "$2" "$3"
doveadm -c "$config" fts optimize -u "$2"
