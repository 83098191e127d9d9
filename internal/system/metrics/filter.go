package metrics

import (
	"io"
	"maps"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Filter copies a page without the samples that have a label which is not allowed, and returns how many those were.
func Filter(w io.Writer, page io.Reader, allowed func(label string) bool) (dropped int, _ error) {
	parser := expfmt.NewTextParser(model.UTF8Validation)
	byName, err := parser.TextToMetricFamilies(page)
	if err != nil {
		return 0, err
	}
	var kept []*dto.MetricFamily
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		family := byName[name]
		before := len(family.Metric)
		family.Metric = slices.DeleteFunc(family.Metric, func(sample *dto.Metric) bool {
			return slices.ContainsFunc(sample.Label, func(l *dto.LabelPair) bool { return !allowed(l.GetName()) })
		})
		dropped += before - len(family.Metric)
		if len(family.Metric) > 0 {
			kept = append(kept, family)
		}
	}
	return dropped, WriteGathered(w, kept)
}
