package finding

// The findings about the validation of records.
var (
	// Verdict: harmless.
	TopicInvalidRecords = define(Kind{
		Code:     "topic.invalid_records",
		Severity: Warning,
		Meaning: "In the last ten minutes, a user has sent records that violate a topic's contract or schema validation. With " +
			"contract.mode=report they are stored, and otherwise their batches are refused. The counts are those since the broker started.",
		Remedy: "Correct the producer, or register the schema that it needs.",
	})
	// Verdict: harmless.
	TopicContractUnavailable = define(Kind{
		Code:     "topic.contract_unavailable",
		Severity: Warning,
		Delay:    DefaultDelay,
		Meaning: "A broker cannot load or use schemas of a topic's contract. The schemas that it knows keep working. Records with other " +
			"schemas are not accepted, or with contract.mode=report are stored unchecked.",
		Remedy: "Make the schema registry available at the broker's confluent.schema.registry.url, or remove the cause that the finding names.",
	})
)
