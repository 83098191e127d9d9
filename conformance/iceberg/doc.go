// Package iceberg has other projects read the tables of the Iceberg sink, and kills the workers that write them.
package iceberg
