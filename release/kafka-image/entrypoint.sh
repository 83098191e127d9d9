#!/bin/bash
# Start scripts for Bitnami's image pass run.sh to this script. Here run.sh also writes the properties.
exec "$@"
