echo nginx:x:101:101::/var/lib/nginx:/bin/sh >>etc/passwd
echo nginx:x:101: >>etc/group
install -d var/{lib,log}/nginx
ln -s /dev/stdout var/log/nginx/access.log
ln -s /dev/stderr var/log/nginx/error.log
