#!/bin/bash
# Start scripts pass their command to the entry point of Bitnami's or Apache's image. Here that command also writes the properties.
exec "$@"
