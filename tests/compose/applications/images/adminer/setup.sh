echo adminer:x:100:100::/var/www:/bin/sh >>etc/passwd
echo adminer:x:100: >>etc/group
ln -s /usr/share/adminer/adminer.php var/www/html/index.php
