package state

// TopicOf returns the name of a view's state topic.
func TopicOf(view string) string { return view + "-state" }
