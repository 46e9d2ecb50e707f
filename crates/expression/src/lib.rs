//! Expressions in CEL with the functions of Kubernetes and a limit on their cost.
