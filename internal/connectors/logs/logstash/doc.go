// Package logstash converts Logstash pipelines into connector configurations.
//
// [Move] reads the files of a pipeline. Each input becomes a source that writes to one topic, and each output a sink that reads it and
// runs the filters with the transform Pipeline. A [Recipe] is a built-in pipeline for a common format. A [Trial] runs a pipeline over
// lines without a cluster. Nothing here talks to a worker: the results are files and configurations.
package logstash
