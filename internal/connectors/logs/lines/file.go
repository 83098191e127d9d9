package lines

// FileFields returns the fields that say which file an event is from.
func FileFields(host, path string) []Field {
	return []Field{
		{ECS: "[host][name]", Legacy: "host", Value: host},
		{ECS: "[log][file][path]", Legacy: "path", Value: path},
		{ECS: "[@metadata][host]", Legacy: "[@metadata][host]", Value: host},
		{ECS: "[@metadata][path]", Legacy: "[@metadata][path]", Value: path},
	}
}
