package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// settingsPages have tables with a row for each setting or metric.
var settingsPages = map[string]bool{
	"docs/reference/configuration.md":      true,
	"docs/reference/connector-settings.md": true,
	"docs/reference/service-settings.md":   true,
	"docs/reference/metrics.md":            true,
}

var (
	// nameColumns are the titles of the first column in such a table.
	nameColumns = []string{"key", "setting", "metric"}

	// descriptionColumns are the titles of the column that says what the setting does.
	descriptionColumns = []string{"", "what it does", "meaning"}

	table    = regexp.MustCompile(`(?m)(^\|.*\n)+`)
	cell     = regexp.MustCompile(`((?:\\.|[^|\\])*)\|`)
	codeSpan = regexp.MustCompile("`([^`]+)`")
	notInID  = regexp.MustCompile(`[^\w.-]+`)
)

// rowsToSections turns each row of the tables of settings into a section. A setting then has an anchor, which is its name, and is a
// result of its own in a search. If several components have a setting, the anchors after the first end with a number.
func rowsToSections(page string) string {
	uses := map[string]int{}
	return table.ReplaceAllStringFunc(page, func(text string) string {
		rows := slices.Collect(strings.Lines(text))
		columns := cells(rows[0])
		if !slices.Contains(nameColumns, columns[0]) {
			return text
		}
		var sections strings.Builder
		for _, row := range rows[2:] {
			values := cells(row)
			name := values[0]
			if first := codeSpan.FindStringSubmatch(name); first != nil {
				name = first[1]
			}
			anchor := notInID.ReplaceAllString(name, "-")
			if uses[anchor]++; uses[anchor] > 1 {
				anchor = fmt.Sprintf("%s-%d", anchor, uses[anchor])
			}
			fmt.Fprintf(&sections, "\n#### %s {#%s}\n\n%s\n", values[0], anchor, describe(columns[1:], values[1:]))
		}
		return sections.String()
	})
}

// describe writes the description of a row as one paragraph, and its other cells as a second.
func describe(columns, values []string) string {
	var description string
	var facts []string
	for i, column := range columns[:min(len(columns), len(values))] {
		switch value := strings.ReplaceAll(values[i], `\|`, "|"); {
		case slices.Contains(descriptionColumns, column):
			description = value
		case value != "" && value != "–":
			facts = append(facts, "*"+column+":* "+value)
		}
	}
	return description + "\n\n" + strings.Join(facts, "; ") + "\n"
}

// cells splits a row of a table.
func cells(row string) (values []string) {
	for _, match := range cell.FindAllStringSubmatch(row[1:], -1) {
		values = append(values, strings.TrimSpace(match[1]))
	}
	return values
}
