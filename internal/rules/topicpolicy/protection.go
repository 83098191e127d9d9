package topicpolicy

// DeletionProtection is the topic setting with which the controller refuses to delete the topic.
const DeletionProtection = "deletion.protection.enable"

// ProtectedText explains that refusal.
func ProtectedText(topic string) string {
	return topic + " has " + DeletionProtection + "=true; `millrace config delete topic " + topic + " " + DeletionProtection +
		"` removes the protection"
}
