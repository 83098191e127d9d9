// Package metrics writes the metrics of a service in the text format of Prometheus.
package metrics

import (
	"io"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// ContentType is that of the text that Write writes.
const ContentType = "text/plain; version=0.0.4"

// Family is the samples that have one name.
type Family struct{ family dto.MetricFamily }

// Counter returns an empty family of counters.
func Counter(name, help string) *Family { return newFamily(name, help, dto.MetricType_COUNTER) }

// Gauge returns an empty family of gauges.
func Gauge(name, help string) *Family { return newFamily(name, help, dto.MetricType_GAUGE) }

func newFamily(name, help string, kind dto.MetricType) *Family {
	f := &Family{dto.MetricFamily{Name: &name, Type: &kind}}
	if help != "" {
		f.family.Help = &help
	}
	return f
}

// Add adds a sample. Its labels are pairs of a name and a value, and keep their order.
func (f *Family) Add(value float64, labels ...string) *Family {
	sample := &dto.Metric{Gauge: &dto.Gauge{Value: &value}}
	if f.family.GetType() == dto.MetricType_COUNTER {
		sample = &dto.Metric{Counter: &dto.Counter{Value: &value}}
	}
	for i := 0; i < len(labels); i += 2 {
		// Prometheus refuses the whole page for one value that is not UTF-8.
		sample.Label = append(sample.Label, &dto.LabelPair{Name: new(labels[i]), Value: new(strings.ToValidUTF8(labels[i+1], "\uFFFD"))})
	}
	f.family.Metric = append(f.family.Metric, sample)
	return f
}

// Write writes the families that have samples. It stops at the first error, which only a reader that has left can cause.
func Write(w io.Writer, families ...*Family) {
	for _, f := range families {
		if len(f.family.Metric) == 0 {
			continue
		}
		if _, err := expfmt.MetricFamilyToText(w, &f.family); err != nil {
			return
		}
	}
}

// WriteGathered writes what a registry of Prometheus has gathered.
func WriteGathered(w io.Writer, families []*dto.MetricFamily) error {
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(w, f); err != nil {
			return err
		}
	}
	return nil
}
