size: 1
color: red
verbs: [get]
