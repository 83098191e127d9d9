<<
--- {apiVersion: millrace.io/v1, kind: Schema, metadata: {name: s#}, spec: {schema: '"int"'}}>>
