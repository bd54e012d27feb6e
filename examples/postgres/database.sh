#!/bin/sh
# The commands of the database's containers. Run `database` without arguments for those that a person needs.
# shellcheck disable=SC3040  # Debian 13's sh has pipefail
set -euo pipefail

READY=/tmp/was-ready
DATA=/var/lib/postgresql/data/patroni
VERDICT=/run/database/verdict
PASSED=/run/database/passed
UNFINISHED=database.unfinished
NEWLINE='
'

own_address() { hostname -i | cut -d ' ' -f 1; }

# Patroni reads its secrets and addresses from the environment.
configure() {
    : "${CONSUL_HTTP_ADDR:?is not set. Add \`consul: [postgres]\` to the Docker stack}"
    # A Consul server on this host fails only together with this replica, so it is the best one to ask.
    for server in $CONSUL_SERVERS; do
        case $server in
        "$PATRONI_NAME"=*:*) CONSUL_HTTP_ADDR="https://[${server#*=}]:8501" ;;
        "$PATRONI_NAME"=*) CONSUL_HTTP_ADDR="https://${server#*=}:8501" ;;
        esac
    done
    address=$(own_address)
    token=$(cat "$CONSUL_HTTP_TOKEN_FILE")
    export PATRONI_CONSUL_URL="$CONSUL_HTTP_ADDR" PATRONI_CONSUL_CACERT="$CONSUL_CACERT" PATRONI_CONSUL_TOKEN="$token"
    export PATRONI_NAMESPACE="/$CONSUL_KEY_PREFIX"
    export PATRONI_RESTAPI_CONNECT_ADDRESS="$address:8008" PATRONI_POSTGRESQL_CONNECT_ADDRESS="$address:5432"
    export PATRONI_SUPERUSER_USERNAME="$PGUSER" PATRONI_SUPERUSER_PASSWORD="$PGPASSWORD"
    export PATRONI_REPLICATION_USERNAME=replicator PATRONI_REPLICATION_PASSWORD="$PGPASSWORD"
    export PATRONI_RESTAPI_USERNAME=patroni PATRONI_RESTAPI_PASSWORD="$PGPASSWORD"
    export DB_NAME="$PGDATABASE"
    unset CONSUL_HTTP_ADDR PGDATABASE PGUSER PGPASSWORD  # Patroni's libraries would read them too
}

fail() {
    echo "$1" >&2
    exit 1
}

# After a network outage, Swarm starts a new container before it has stopped the old one on the same volume.
# PostgreSQL's own lock does not work between containers.
start() {
    [ "$PGUSER" != replicator ] || fail "DB_USER cannot be replicator, which is the role of the replicas"
    case $DB_APP_USER in replicator | "$PGUSER") fail "DB_APP_USER cannot be $DB_APP_USER, which has more rights" ;; esac
    configure
    exec flock --no-fork /var/lib/postgresql/data database run
}

# Patroni omits synchronous_standby_names on a primary that starts alone, even in strict mode, so it would commit alone.
# PostgreSQL then uses the value in Patroni's base file. Make that value "wait for any one replica".
require_second_copy() {
    setting="synchronous_standby_names = 'ANY 1 (*)'"
    file=$DATA/postgresql.base.conf
    [ -e $file ] || file=$DATA/postgresql.conf  # Patroni makes this the base file at its first start
    [ ! -e $file ] || grep -qxF "$setting" $file || echo "$setting" >>$file
}

# The database is unfinished while its settings have the mark that initdb writes and `create` removes.
# An edited post_bootstrap may leave that mark, so watch.py also marks data before it lets clients connect.
# A copy from the primary gets its control file last, and initdb writes the settings before that file.
is_unfinished() {
    [ -x $DATA ] || return 1  # missing, or its files cannot be seen
    { [ ! -e $DATA/was-healthy ] && grep -qs "^$UNFINISHED" $DATA/postgresql*.conf; } ||
        { [ ! -e $DATA/global/pg_control ] && { [ -e $DATA/backup_label ] || [ ! -s $DATA/postgresql.conf ]; }; }
}

# Patroni would wait for a person after an interrupted copy or first start. No client has written to such data.
run() {
    rm -rf $DATA.discarded
    if is_unfinished; then
        echo "removing unfinished data" >&2
        mv $DATA $DATA.discarded
        rm -r $DATA.discarded
    fi
    require_second_copy
    exec python3 /etc/database/watch.py
}

# watch.py writes its verdict each second. Swarm adds the task to its DNS only when this check has passed.
check() {
    [ -e $VERDICT ] || fail "this replica has not started yet"
    [ -n "$(find $VERDICT -newermt '-30 seconds')" ] || fail "metalswarm.condition: watch.py has stopped"
    verdict=$(cat $VERDICT)
    echo "$verdict"
    [ "${verdict##*"$NEWLINE"}" = healthy ] && touch $PASSED
}

# A proxy gets connections once it has reached the primary. It stays while there is none, unless it hangs itself.
check_proxy() {
    if [ ! -e $READY ]; then
        pg_isready --quiet --host 127.0.0.1 || fail "no primary answers yet"
        touch $READY
        return
    fi
    if ! pg_isready --quiet --host 127.0.0.1 --timeout 5; then
        curl --fail --silent --max-time 5 --output /dev/null http://127.0.0.1:8404/ || fail "HAProxy does not answer"
        echo "metalswarm.condition: this proxy reaches no primary"
    fi
    getent ahostsv4 tasks.db | grep -wF "$(own_address)" >/dev/null || fail "this proxy is missing from the DNS"
}

# Patroni calls this with a connection string, after it has created a new database cluster. logins.py does the rest.
create() {
    LC_ALL=C pg_controldata $DATA | sed -n 's/^Database system identifier: *//p' >$DATA/first-identifier
    require_second_copy
    sed -i "/^$UNFINISHED/d" $DATA/postgresql*.conf*
    sync $DATA/first-identifier $DATA/postgresql*.conf* $DATA
    psql "$1" --command 'SELECT pg_reload_conf()'
}

# A change of the primary ends a dump, so it gets more attempts.
dump() {
    for _ in 1 2 3; do
        database dump-once && return
        sleep 60
    done
    database dump-once
}

# Each file is replaced only by a complete one, because a backup may read the volume at any time.
dump_once() {
    export PGHOST=db PGCONNECT_TIMEOUT=10
    cd /var/lib/postgresql/data
    # A new database has these three roles already, with the present passwords.
    own=$(psql --no-align --tuples-only --set ON_ERROR_STOP=1 --set app="$DB_APP_USER" <<'SQL'
SELECT format(E'CREATE ROLE %1$I;\nALTER ROLE %1$I WITH ', unnest(ARRAY[current_user::text, :'app', 'replicator']))
SQL
    )
    pg_dumpall --globals-only | grep -vF "$own" >.partial
    mv .partial roles.sql
    psql --no-align --tuples-only --command 'SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate' |
        while IFS= read -r name; do
            PGDATABASE=$name pg_dump --format custom --compress 0 --file .partial
            mv .partial "./$(printf %s "$name" | sed 's|%|%25|g; s|/|%2F|g').dump"
            echo "dumped the database $name" >&2
        done
}

# Arguments: FILE OPTION... pg_restore writes the settings and grants of a database only if it also creates it.
database_settings() {
    dump=$1
    shift
    case " $* " in
    *" --no-owner "*) unwanted='^CREATE DATABASE |^\\connect |^ALTER ROLE ' ;;
    *) unwanted='^CREATE DATABASE |^\\connect ' ;;
    esac
    pg_restore --create --list "$dump" | grep -E '^[0-9]+; [0-9]+ [0-9]+ (ACL - )?DATABASE ' |
        pg_restore --create --use-list /dev/stdin --file - "$@" "$dump" | grep -vE "$unwanted"
}

# One transaction, which pg_restore commits only after the whole dump.
# With --no-owner, a temporary superuser restores it, because extensions need one, and leaves it to the application.
load() {
    no_owner=false
    for option; do
        case $option in
        --no-owner) no_owner=true ;;
        --no-acl) ;;
        *) fail "load replaces the whole database, and accepts only --no-owner and --no-acl, not $option" ;;
        esac
    done
    file=$(mktemp)
    trap 'rm -f "$file"' EXIT
    cat >"$file"
    source=$(pg_restore --list "$file" | sed -n 's/^; *dbname: //p')
    [ "$source" = "$PGDATABASE" ] || fail "this is a dump of the database $source, not of $PGDATABASE; nothing was changed"
    {
        echo 'BEGIN;'
        database_settings "$file" "$@"
        cat <<'SQL'
SET LOCAL client_min_messages = error;
SELECT format('DROP SCHEMA IF EXISTS %I CASCADE', nspname) FROM pg_namespace
    WHERE nspname !~ '^pg_' AND nspname <> 'information_schema' \gexec
CREATE SCHEMA public AUTHORIZATION pg_database_owner;
GRANT USAGE ON SCHEMA public TO PUBLIC;
\if :no_owner
SELECT 'CREATE ROLE database_loader SUPERUSER' WHERE to_regrole('database_loader') IS NULL \gexec
SET ROLE database_loader;
\endif
SQL
        pg_restore --single-transaction --clean --if-exists --file - "$@" "$file"
        ! $no_owner || echo 'RESET ROLE; REASSIGN OWNED BY database_loader TO :"app"; DROP ROLE database_loader;'
    } | psql --host db --quiet --set ON_ERROR_STOP=1 --set no_owner=$no_owner --set app="$DB_APP_USER" --output /dev/null
    echo "loaded the dump into the database $PGDATABASE" >&2
}

command=${1:-}
[ $# = 0 ] || shift
case $command in
start) start ;;
run) run ;;
ctl) configure; exec patronictl --config-file /etc/database/patroni.yaml "$@" ;;
psql) exec psql --host db "$@" ;;
check) check ;;
check-proxy) check_proxy ;;
create) create "$1" ;;
dump) dump ;;
dump-once) dump_once ;;
load) load "$@" ;;
*) fail "usage: database psql [OPTION...]   run psql on the primary
       database load [OPTION...]   replace the database with the dump on standard input; --no-owner, --no-acl
       database ctl COMMAND        run patronictl, for example with list or switchover" ;;
esac
