services:
  base: {build: ., environment: [A=base, B=base], cap_add: [KILL], volumes: ["./data:/data"]}
