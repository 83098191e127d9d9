package query_test

import "testing"

func TestAComparisonThatDependsOnPaddingOrCaseHasANote(t *testing.T) {
	m := start(t)
	m.write("t", "1="+change("c", `{"status":"paid    ","id":"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}`))
	m.answers(
		noted{"select count(*) from captured(t) where status = 'paid'", "[[0]]", "trailing spaces"},
		noted{"select count(*) from captured(t) where status in ('a', 'b', 'c', 'paid')", "[[0]]", "trailing spaces"},
		noted{"select count(*) from captured(t) where rtrim(status) = 'paid'", "[[1]]", ""},
		noted{"select count(*) from captured(t) where id = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'", "[[0]]", "lower case"},
	)
}
