package grouplag

// Question is the value of the private tag findings of DescribeCluster that asks a broker for its Assessments. The values of
// finding.Question stay below it. A broker of release 0.5.0 answers with its findings, which decode as no assessments.
const Question int8 = 64

// Assessments is the answer to Question, in JSON.
type Assessments struct {
	// Groups has the groups that the broker watches and the caller may describe, by name.
	Groups map[string]*Finding `json:"groups"`
}
