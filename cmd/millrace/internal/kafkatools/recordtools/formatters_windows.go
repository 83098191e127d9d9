package recordtools

// coordinatorFormatters need the tables of the node, which Windows lacks.
var coordinatorFormatters map[string]func(key, value []byte) (string, error)
