- scene: an autoscaler says when it cannot get metrics
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
    keep: [spec.metrics, spec.minReplicas]
    code: 201
    answer:
      spec.metrics:
      - type: Resource
        resource:
          name: cpu
          target: {type: Utilization, averageUtilization: 80}
      spec.minReplicas: 1
  - GET: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers/auto
    until:
      status.conditions.*.reason: [SucceededGetScale, FailedGetResourceMetric]
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason, status.currentReplicas, status.desiredReplicas]
    code: 200
    answer:
      status.conditions.*.type: [AbleToScale, ScalingActive]
      status.conditions.*.status: ['True', 'False']
      status.conditions.*.reason: [SucceededGetScale, FailedGetResourceMetric]
      status.currentReplicas: 1
      status.desiredReplicas: 0
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 1}
- scene: an autoscaler leaves a target at 0 replicas alone
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: auto}
  - GET: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers/auto
    until:
      status.conditions.*.reason: [SucceededGetScale, ScalingDisabled]
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason, status.currentReplicas, status.desiredReplicas]
    code: 200
    answer:
      status.conditions.*.type: [AbleToScale, ScalingActive]
      status.conditions.*.status: ['True', 'False']
      status.conditions.*.reason: [SucceededGetScale, ScalingDisabled]
      status.currentReplicas: null
      status.desiredReplicas: 0
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 0}
- scene: scaling behaviour given in part is filled up
  steps:
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
        behavior:
          scaleDown: {stabilizationWindowSeconds: 60}
    keep: [spec.behavior]
    code: 201
    answer:
      spec.behavior:
        scaleUp:
          stabilizationWindowSeconds: 0
          selectPolicy: Max
          policies:
          - {type: Pods, value: 4, periodSeconds: 15}
          - {type: Percent, value: 100, periodSeconds: 15}
        scaleDown:
          stabilizationWindowSeconds: 60
          selectPolicy: Max
          policies:
          - {type: Percent, value: 100, periodSeconds: 15}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers?dryRun=All
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: b}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
        behavior:
          scaleUp:
            policies:
            - {type: Pods, value: 2, periodSeconds: 30}
    keep: [spec.behavior]
    code: 201
    answer:
      spec.behavior:
        scaleUp:
          stabilizationWindowSeconds: 0
          selectPolicy: Max
          policies:
          - {type: Pods, value: 2, periodSeconds: 30}
        scaleDown:
          selectPolicy: Max
          policies:
          - {type: Percent, value: 100, periodSeconds: 15}
- scene: a target utilisation given in v1 is a metric in v2
  steps:
  - POST: /apis/autoscaling/v1/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v1
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {kind: Deployment, apiVersion: apps/v1, name: web}
        maxReplicas: 2
        targetCPUUtilizationPercentage: 50
    keep: [spec]
    code: 201
    answer:
      spec:
        scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
        minReplicas: 1
        maxReplicas: 2
        targetCPUUtilizationPercentage: 50
  - GET: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers/auto
    keep: [spec]
    code: 200
    answer:
      spec:
        scaleTargetRef: {kind: Deployment, name: web, apiVersion: apps/v1}
        minReplicas: 1
        maxReplicas: 2
        metrics:
        - type: Resource
          resource:
            name: cpu
            target: {type: Utilization, averageUtilization: 50}
- scene: bad autoscalers are refused, each field by name
  steps:
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
        minReplicas: 0
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.minReplicas}
    - {reason: FieldValueForbidden, field: spec.metrics}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
        minReplicas: 6
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.maxReplicas}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 0
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.maxReplicas}
    - {reason: FieldValueInvalid, field: spec.maxReplicas}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: ''}
        maxReplicas: 5
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.scaleTargetRef.name}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
        metrics:
        - {type: Resource}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.metrics[0].resource'}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
        metrics:
        - type: Resource
          resource:
            name: cpu
            target: {type: Utilization}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.metrics[0].resource.target.averageUtilization'}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
        behavior:
          scaleUp: {stabilizationWindowSeconds: 4000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.behavior.scaleUp.stabilizationWindowSeconds}
  - POST: /apis/autoscaling/v2/namespaces/{ns}/horizontalpodautoscalers
    body:
      apiVersion: autoscaling/v2
      kind: HorizontalPodAutoscaler
      metadata: {name: auto}
      spec:
        scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
        maxReplicas: 5
        behavior:
          scaleUp:
            policies:
            - {type: Pods, value: 0, periodSeconds: 1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.behavior.scaleUp.policies[0].value'}
