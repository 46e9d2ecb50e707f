echo www-data:x:33:33::/var/www:/bin/sh >>etc/passwd
echo www-data:x:33: >>etc/group
install -d -o 33 -g 33 -m 1777 var/www/html
install -d etc/apache2 etc/php/8.2/{cli,apache2}
ln -s /usr/bin/php8.2 usr/local/bin/php
printf 'extension=%s\n' mysqlnd pdo mysqli pdo_mysql pgsql mbstring ctype iconv tokenizer xml dom |
  tee etc/php/8.2/{cli,apache2}/php.ini
printf '%s\n' display_errors=0 log_errors=1 session.save_path=/tmp | tee -a etc/php/8.2/{cli,apache2}/php.ini
cat >etc/apache2/apache2.conf <<END
$(for name in mpm_prefork authz_core dir; do echo "LoadModule ${name}_module /usr/lib/apache2/modules/mod_$name.so"; done)
LoadModule php_module /usr/lib/apache2/modules/libphp8.2.so
Listen 80
User www-data
Group www-data
PidFile /run/apache2.pid
ErrorLog /dev/stderr
DocumentRoot /var/www/html
DirectoryIndex index.php
<Files *.php>
  SetHandler application/x-httpd-php
</Files>
END
printf '#!/bin/sh\nrm -f /run/apache2.pid\nexec apache2 -DFOREGROUND\n' | install /dev/stdin usr/local/bin/apache2-foreground
