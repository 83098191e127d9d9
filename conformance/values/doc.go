// Package values checks that every value arrives exactly, from every writer to every reader.
//
// TestMatrix makes samples of each row of internal/schema/logical, writes each to a topic of its own in every format that can hold it, and reads
// it with the commands, the REST proxy and every sink, also as a key, as a header and through transforms. The other side of each path is
// not ours: Confluent's Python client, pyarrow, fastavro, PostgreSQL or MariaDB. S3, Elasticsearch and the HTTP sink's server are mocks.
//
// A cell of the matrix has one of these verdicts:
//
//	exact     the value, with its type
//	plain     the value without its type, such as a date as a number of days, or 0 for -0
//	reported  the nearest value that the target has, with a finding; a key is never rounded
//	refused   an error instead of a value
//	wrong     anything else
//
// A wrong cell always fails the test. A cell that is not exact must be listed in testdata/inexact.txt, which this command updates:
//
//	WHOLE=1 go test ./values -run TestMatrix -update
//
// The test also fails for a kind of logical type without samples, and for a sink, converter or transform of the worker that it does not
// know. TestCapturedTable captures one table with every column type through each converter, and compares the results.
package values
