echo radicale:x:1000:1000::/var/lib/radicale:/bin/sh >>etc/passwd
echo radicale:x:1000: >>etc/group
install -d app
install -d -o 1000 -g 1000 var/lib/radicale{,/collections}
