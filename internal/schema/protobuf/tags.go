package protobuf

// HasTags reports whether an option such as confluent.field_meta gives tags to an element of the file.
func (s *Schema) HasTags() bool {
	for _, element := range elements(s.described) {
		options := optionsOf(element)
		for _, option := range set(options) {
			if option.Message() == nil || option.Message().FullName() != "confluent.Meta" || option.IsList() {
				continue
			}
			if tags := option.Message().Fields().ByName("tags"); tags != nil && options.Get(option).Message().Has(tags) {
				return true
			}
		}
	}
	return false
}
