# Teaches the cluster the kind RedisSlave: read-only copies of a Redis server.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: redis-slaves.example.com
spec:
  group: example.com
  scope: Namespaced
  names: {kind: RedisSlave, plural: redis-slaves, singular: redis-slave}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        description: Read-only copies of a Redis server.
        type: object
        required: [spec]
        properties:
          spec:
            type: object
            required: [version, wait-for-service]
            properties:
              version:
                description: A tag of the image redis, or "host" for the node's own redis-server.
                type: string
                pattern: '^(host|[0-9][\w.-]*)$'
              replicas:
                description: How many copies run.
                type: integer
                minimum: 0
                default: 1
              wait-for-service:
                description: The service of the server to copy. No copy starts before it is ready.
                type: string
                format: k8s-short-name
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: copies cannot move to another server}
          status:
            type: object
            properties:
              phase: {type: string, enum: [Waiting, Running]}
              ready: {type: integer}
    subresources:
      status: {}
      scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.ready}
    additionalPrinterColumns:
    - {name: Version, type: string, jsonPath: .spec.version}
    - {name: Phase, type: string, jsonPath: .status.phase}
    - {name: Ready, type: integer, jsonPath: .status.ready}
