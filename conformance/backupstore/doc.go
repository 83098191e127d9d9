// Package backupstore keeps backups in other people's object stores: SeaweedFS, which checks signatures, and moto, for versions and
// Object Lock. It needs python3, and either weed or micromamba. With LONG=1, it also tries three releases of Apache Kafka.
package backupstore
