# Add your files with a generator that has `behavior: merge`.
apiVersion: v1
kind: List
items: []
