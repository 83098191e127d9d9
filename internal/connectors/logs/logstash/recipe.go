package logstash

import (
	"cmp"
	"embed"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
)

//go:embed recipes/*.conf
var recipeFiles embed.FS

// A Recipe is a built-in pipeline for a common format of logs.
type Recipe struct {
	Name, Doc string
	// dataset is appended to the name of the logs to form the data stream dataset of most documents.
	dataset string
	// first is a regular expression for the first line of a multiline event. If it is empty, each line is an event.
	first string
}

// Recipes returns all recipes.
func Recipes() []Recipe {
	return []Recipe{
		{"nginx", "access logs in the combined format, and error logs", ".access", ""},
		{"apache", "access logs of Apache httpd in the combined or the common format, and error logs", ".access", ""},
		{"syslog", "files such as /var/log/syslog, and messages of RFC 3164 and RFC 5424", "", ""},
		{"json", "one JSON object in each line", "", ""},
		{"java", "Logback, Log4j, Spring Boot and Tomcat; a stack trace stays with its line", "",
			`^\[?(?:\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d|\d\d-\w{3}-\d{4}|[A-Z][a-z]{2} \d\d?, \d{4} )`},
	}
}

// FindRecipe returns the recipe with a name.
func FindRecipe(name string) (Recipe, error) {
	var names []string
	for _, r := range Recipes() {
		if names = append(names, r.Name); r.Name == name {
			return r, nil
		}
	}
	if near := config.Nearest(name, slices.Values(names)); near != "" {
		return Recipe{}, fmt.Errorf("there is no recipe %q; did you mean %s?", name, near)
	}
	return Recipe{}, fmt.Errorf("there is no recipe %q; there are %s", name, strings.Join(names, ", "))
}

// Pipeline returns the text of the recipe's pipeline, with ${NAME} replaced by the name that the user has given to the logs.
func (r Recipe) Pipeline(name string) string {
	text, _ := recipeFiles.ReadFile("recipes/" + r.Name + ".conf") // each recipe has its file
	return strings.ReplaceAll(string(text), "${NAME}", name)
}

// WritesDefaultStream reports whether an edited copy of the recipe still has the output for logs with the recipe's own name.
func (r Recipe) WritesDefaultStream(pipeline string) bool {
	return strings.Contains(pipeline, fmt.Sprintf("data_stream_dataset => %q", r.Name+r.dataset))
}

// A Plan has the configurations of the connectors that ship a set of logs through a topic into Elasticsearch or OpenSearch.
type Plan struct {
	Topic         string
	Stream        string   // the data stream of most documents
	StreamPattern []string // of all its data streams
	Sources       []map[string]string
	Sink          map[string]string
}

// Plan returns the connectors for the logs with the given name. Each location is a file, a pattern of files, a directory, or PROTOCOL:[HOST:]PORT.
// to is a comma-separated list of Elasticsearch or OpenSearch nodes. zone is the time zone for timestamps without one.
func (r Recipe) Plan(name string, locations []string, to, zone string) (*Plan, error) {
	if name == "" || len(name) > 80 || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_") != "" {
		return nil, fmt.Errorf("%q cannot be a part of a data stream's name: it takes up to 80 small letters, digits and underscores", name)
	}
	topic := "logs-" + name
	p := &Plan{Topic: topic, Stream: topic + r.dataset + "-default", StreamPattern: []string{topic + "-*", topic + ".*-*"}, Sink: sinkOf(topic + "-out")}
	maps.Copy(p.Sink, indexOf())
	maps.Copy(p.Sink, map[string]string{"topics": topic, "transforms": "parse", "transforms.parse.type": "Pipeline",
		"transforms.parse.pipeline": r.Pipeline(name), "transforms.parse.pipeline.name": r.Name + ".conf", "transforms.parse.timezone": cmp.Or(zone, "UTC")})
	var nodes, paths []string
	for node := range strings.SplitSeq(to, ",") {
		if !strings.Contains(node, "://") {
			node = "http://" + node
		}
		u, err := url.Parse(node)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, fmt.Errorf("the address of the cluster must be a URL such as http://localhost:9200")
		}
		takeLogin(u, p.Sink)
		nodes = append(nodes, strings.TrimRight(u.String(), "/"))
	}
	p.Sink["connection.url"] = strings.Join(nodes, ",")
	for _, location := range locations {
		if protocol, address, _ := strings.Cut(location, ":"); slices.Contains([]string{"tcp", "udp", "http", "beats"}, protocol) {
			source, err := r.listener(topic, protocol, address)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", location, err)
			}
			p.Sources = append(p.Sources, source)
			continue
		}
		path, err := filepath.Abs(location)
		if err != nil {
			return nil, err
		}
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			path = filepath.Join(path, "*.log")
		}
		paths = append(paths, alternatives(path)...)
	}
	if i := slices.IndexFunc(paths, func(path string) bool { return strings.Contains(path, ",") }); i >= 0 {
		return nil, fmt.Errorf("%s has a comma, which separates paths: write ? for it", paths[i])
	}
	if paths != nil {
		p.Sources = append(p.Sources, r.source(topic+"-files", topic, "LogFileSourceConnector", true, "paths", strings.Join(paths, ",")))
	}
	return p, nil
}

func (r Recipe) listener(topic, protocol, address string) (map[string]string, error) {
	if !strings.Contains(address, ":") {
		address = "127.0.0.1:" + address
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil || port == "" || strings.Trim(port, "0123456789") != "" || strings.HasPrefix(host, "/") {
		return nil, fmt.Errorf("write %s:PORT or %[1]s:HOST:PORT", protocol)
	}
	name, host := topic+"-"+protocol+"-"+port, cmp.Or(host, "0.0.0.0")
	if protocol == "beats" {
		return r.source(name, topic, "BeatsSourceConnector", false, "host", host, "port", port), nil
	}
	return r.source(name, topic, "ListenSourceConnector", protocol == "tcp", "host", host, "port", port, "protocol", protocol), nil
}

// source returns a source with more keys and values. joins says that it can join lines.
func (r Recipe) source(name, topic, class string, joins bool, more ...string) map[string]string {
	props := sourceOf(name, topic)
	props["connector.class"] = class
	for ; len(more) > 0; more = more[2:] {
		props[more[0]] = more[1]
	}
	if joins && r.first != "" {
		props["multiline.pattern"], props["multiline.negate"] = r.first, "true"
	}
	return props
}
