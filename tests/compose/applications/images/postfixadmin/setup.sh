echo 'DocumentRoot /usr/share/postfixadmin/public' >>etc/apache2/apache2.conf
install -D -m 644 /dev/stdin etc/postfixadmin/config.local.php <<'END'
<?php
foreach (['type', 'host', 'name', 'user', 'password'] as $name) {
    $CONF["database_$name"] = getenv('POSTFIXADMIN_DB_' . strtoupper($name));
}
$CONF['configured'] = true;
$CONF['emailcheck_resolve_domain'] = 'NO';
END
echo '<?php' >etc/postfixadmin/dbconfig.inc.php
