package server

import (
	"fmt"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// withoutNames returns the figures for a client without a login. It leaves out those of consumer groups, and merges those of
// topics, partitions and share groups, so that rates and alerts of the whole node still work.
func withoutNames(families []*dto.MetricFamily) []*dto.MetricFamily {
	families = slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return strings.HasPrefix(f.GetName(), namesGroups) })
	for _, f := range families {
		if slices.ContainsFunc(f.Metric, func(m *dto.Metric) bool { return slices.ContainsFunc(m.Label, isName) }) {
			mergeNamed(f)
		}
	}
	return families
}

func isName(l *dto.LabelPair) bool {
	return l.GetName() == "topic" || l.GetName() == "partition" || l.GetName() == "group"
}

// mergeNamed adds up the counters or the gauges of a family by their other labels. Of a gauge of seconds it takes the largest.
func mergeNamed(f *dto.MetricFamily) {
	all, merged := f.Metric, map[string]*float64{}
	f.Metric = nil
	for _, m := range all {
		labels, key := slices.DeleteFunc(slices.Clone(m.Label), isName), ""
		for _, l := range labels {
			key += fmt.Sprintf("%q", l.GetValue())
		}
		sum := merged[key]
		if sum == nil {
			sum = new(float64)
			merged[key], f.Metric = sum, append(f.Metric, &dto.Metric{Label: labels})
			if last := f.Metric[len(f.Metric)-1]; m.Counter != nil {
				last.Counter = &dto.Counter{Value: sum}
			} else {
				last.Gauge = &dto.Gauge{Value: sum}
			}
		}
		if m.Gauge != nil && strings.Contains(f.GetName(), "_seconds") {
			*sum = max(*sum, m.Gauge.GetValue())
		} else {
			*sum += m.Counter.GetValue() + m.Gauge.GetValue()
		}
	}
}
