module driver

go 1.21

require github.com/segmentio/kafka-go v0.3.5

require (
	github.com/golang/snappy v0.0.1 // indirect
	github.com/pierrec/lz4 v2.0.5+incompatible // indirect
)
