install -d var/syncthing
