package protobuf

import "fmt"

// FailOnPanic must be deferred around the parsing of a dynamic message, and around writing its JSON, which parses the content of an Any.
// The library panics at a map entry that has a second key of another wire type.
func FailOnPanic(err *error) {
	if why := recover(); why != nil {
		*err = fmt.Errorf("the record is invalid: %v", why)
	}
}
