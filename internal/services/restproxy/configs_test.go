package restproxy_test

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"testing"
)

// The settings of all topics come in pages, each with a link to the next one.
func TestPagesOfTopicConfigs(t *testing.T) {
	p := start(t, nil)
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		p.cluster.CreateTopic(name, 1)
	}
	for size, want := range map[string][][]string{
		"":             {{"a", "b", "c", "d", "e"}},
		"?page_size=2": {{"a", "b"}, {"c", "d"}, {"e"}},
		"?page_size=5": {{"a", "b", "c", "d", "e"}},
	} {
		var pages [][]string
		for next := p.url + p.clusterPath() + "/topics/-/configs" + size; next != ""; {
			response, err := http.Get(next)
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(response.Body)
			response.Body.Close()
			var page struct {
				Metadata struct{ Next string }
				Data     []struct {
					Topic string `json:"topic_name"`
					Name  string
				}
			}
			if err == nil {
				err = json.Unmarshal(text, &page)
			}
			if err != nil || len(page.Data) == 0 {
				t.Fatalf("%s: %v %.200s", next, err, text)
			}
			var topics []string
			for _, setting := range page.Data {
				topics = append(topics, setting.Topic)
			}
			pages, next = append(pages, slices.Compact(topics)), page.Metadata.Next
		}
		if !slices.EqualFunc(pages, want, slices.Equal) {
			t.Errorf("%q: pages %v, want %v", size, pages, want)
		}
	}
	p.expect("GET", p.clusterPath()+"/topics/-/configs?page_size=none", v3, "", `400 .*page_size is \\"none\\"; it is a number from 1 on.*`)
}
