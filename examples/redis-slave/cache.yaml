# Copies of the guestbook's database (../guestbook/redis.yaml).
apiVersion: example.com/v1
kind: RedisSlave
metadata:
  name: cache
spec:
  version: host
  replicas: 1
  wait-for-service: redis
