package server

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestFiguresWithoutALoginNameNoTopicOrGroup(t *testing.T) {
	all := prometheus.NewRegistry()
	written := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "a_total"}, []string{"topic"})
	behind := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "b_seconds"}, []string{"topic", "partition", "link"})
	lag := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: namesGroups + "lag"}, []string{"group"})
	shared := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "c"}, []string{"group", "topic"})
	all.MustRegister(written, behind, lag, shared)
	for i, topic := range []string{"falcon", "heron"} {
		written.WithLabelValues(topic).Add(float64(i + 1))
		behind.WithLabelValues(topic, "0", "old").Set(float64(i + 1))
		lag.WithLabelValues(topic).Set(1)
		shared.WithLabelValues(topic+"-readers", topic).Set(1)
	}
	families, err := all.Gather()
	got := ""
	for _, f := range withoutNames(families) {
		for _, m := range f.Metric {
			got += fmt.Sprintln(f.GetName(), len(m.Label), m.Counter.GetValue(), m.Gauge.GetValue())
		}
	}
	if want := "a_total 0 3 0\nb_seconds 1 0 2\nc 0 0 2\n"; got != want || err != nil {
		t.Errorf("%s, %v; want %s", got, err, want)
	}
}
