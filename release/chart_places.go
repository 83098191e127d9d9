package main

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// insert puts actions in the places of the values, and takes the defaults from there.
func (r variant) insert(values []*chartValue) error {
	for _, v := range values {
		if v.objects == nil {
			continue
		}
		if v.kind == "ports" {
			r.insertPorts(v)
			continue
		}
		for _, id := range slices.Sorted(maps.Keys(r.objects)) {
			if !v.objects.MatchString(id) {
				continue
			}
			if err := r.objects[id].insert(v); err != nil {
				return fmt.Errorf("values.tsv: %s in %s: %w", v.name, id, err)
			}
		}
	}
	for id, m := range r.objects {
		if strings.Contains(id, "/millrace-apply") { // it has no switch, and runs if it has work
			m.keepIf(`include "millrace.applies" $`)
		}
		m.insertChecksums()
		m.refuseOverridden()
	}
	return nil
}

// locate returns the map that has the place, and the key in it. The map is nil if the object lacks it; the key may be missing.
func (m *manifest) locate(place string) (parent map[string]any, key string) {
	steps := strings.Split(place, "/")
	var at any = m.fields
	for _, step := range steps[:len(steps)-1] {
		switch here := at.(type) {
		case map[string]any:
			at = here[step]
		case []any:
			at = nil
			for i, item := range here {
				if fields, _ := item.(map[string]any); strconv.Itoa(i) == step || fields["name"] == step {
					at = item
				}
			}
		default:
			return nil, ""
		}
	}
	parent, _ = at.(map[string]any)
	return parent, steps[len(steps)-1]
}

func (m *manifest) set(place string, a chartAction) {
	parent, key := m.locate(place)
	parent[key] = a
}

func (m *manifest) keepIf(condition string) {
	m.open, m.close = "{{- if "+condition+" }}\n", "{{- end }}\n"
}

func (m *manifest) insert(v *chartValue) error {
	if v.kind == "switch" {
		m.keepIf(valueOf(v.name))
		return nil
	}
	parent, key := m.locate(v.place)
	if parent == nil || v.kind == "image" && parent[key] != "millrace" {
		return nil
	}
	var preset any
	parent[key], preset = v.replace(parent[key])
	if v.preset != nil && !reflect.DeepEqual(v.preset, preset) {
		return fmt.Errorf("the manifests have %v here and %v elsewhere, and a value has one default", preset, v.preset)
	}
	v.preset = preset
	return nil
}

// replace returns what the template has in place of a field, and the default that gives that field back. A missing field is nil.
func (v *chartValue) replace(field any) (action, preset any) {
	value, none := valueOf(v.name), map[string]any{}
	switch {
	case v.kind == "id":
		return chartAction{asScalar, `include "millrace.clusterId" $`}, ""
	case v.kind == "image":
		return chartAction{asScalar, `include "millrace.image" $`}, field
	case v.kind == "required":
		return chartAction{asScalar, fmt.Sprintf(`required "%s is required" %s`, v.name, value)}, ""
	case v.kind == "specs":
		return chartAction{asOptional, fmt.Sprintf(`include "millrace.specs" (list $ %q %s)`, v.name, value)}, none
	case v.kind == "rights":
		file, _ := field.(string) // only a secure cluster has it
		return chartAction{asOptional, `include "millrace.rights" (list $ ` + quoteText(file) + ")"}, false
	case v.kind == "settings":
		return chartAction{asText, fmt.Sprintf(`include "millrace.properties" (list $ %q %s %s)`, v.name, value, quoteText(field))}, none
	case v.kind == "list" && field == nil:
		return chartAction{asOptional, value}, []any{}
	case v.kind == "list" || v.kind == "flags":
		items, _ := field.([]any)
		return append(items, chartAction{asItems, value}), []any{}
	case v.kind == "string" && field == nil:
		return chartAction{asOptional, value}, ""
	case field == nil:
		return chartAction{asOptional, value}, none
	case v.kind == "map":
		return merged(field, "(default dict "+value+")"), none
	case v.kind == "object" || v.kind == "resources":
		return chartAction{asBlock, requiredValue(v.name)}, field
	case v.kind == "text":
		return chartAction{asText, requiredValue(v.name)}, field
	}
	return chartAction{asScalar, requiredValue(v.name)}, field
}

// valueOf returns the expression for a value. It tolerates a missing section: --reuse-values brings the defaults of the former chart.
func valueOf(name string) string {
	if section, key, nested := strings.Cut(name, "."); nested {
		return "($.Values." + section + ")." + key
	}
	return "$.Values." + name
}

func requiredValue(name string) string {
	return fmt.Sprintf(`required (include "millrace.missing" %q) %s`, name, valueOf(name))
}

// quoteText returns a literal for a file, with its lines as they are if possible.
func quoteText(field any) string {
	text := fmt.Sprint(field)
	if strings.ContainsAny(text, "`\r") {
		return strconv.Quote(text)
	}
	return "`" + text + "`"
}

// merged returns an action for a map of strings with the entries of another. The field may be missing, or an action itself.
func merged(field any, more string) chartAction {
	base := "dict"
	switch field := field.(type) {
	case chartAction:
		base = "deepCopy (default dict (" + field.pipeline + "))"
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(field)) {
			base += fmt.Sprintf(" %q %q", key, field[key])
		}
	}
	return chartAction{asBlock, "mergeOverwrite (" + base + ") " + more}
}

// insertChecksums annotates pods with the sums of their ConfigMaps, so that a change there replaces them.
func (m *manifest) insertChecksums() {
	parent, key := m.locate("spec/template/metadata/annotations")
	if parent == nil || len(m.configMaps) == 0 {
		return
	}
	var files []string
	for _, name := range m.configMaps {
		files = append(files, strconv.Quote(templateName("ConfigMap/"+name)))
	}
	parent[key] = merged(parent[key], `(dict "checksum/config" (include "millrace.checksum" (list $ `+strings.Join(files, " ")+`)))`)
}

// refuseOverridden makes the chart refuse settings that would have no effect, because an argument of the node overrides them.
func (m *manifest) refuseOverridden() {
	parent, key := m.locate("spec/template/spec/containers/0/args")
	args, _ := parent[key].([]any)
	var keys []string
	for _, arg := range args {
		if setting, overrides := strings.CutPrefix(fmt.Sprint(arg), "--override="); overrides {
			key, _, _ := strings.Cut(setting, "=")
			keys = append(keys, strconv.Quote(key))
		}
	}
	if slices.Sort(keys); len(keys) > 0 {
		m.open += `{{- include "millrace.refuseSettings" (list $ ` + strings.Join(slices.Compact(keys), " ") + ") }}\n"
	}
}

// insertPorts repeats the Service of pod 0 for each port of a list, in place of the Services of all pods.
func (r variant) insertPorts(v *chartValue) {
	const name = "millrace-outside"
	first := r.objects["Service/"+name+"-0"]
	if first == nil {
		return
	}
	var ports []any
	for id := "Service/" + name + "-0"; r.objects[id] != nil; id = fmt.Sprintf("Service/%s-%d", name, len(ports)) {
		parent, key := r.objects[id].locate(v.place)
		ports = append(ports, parent[key])
		delete(r.objects, id)
	}
	v.preset = ports
	first.set(v.place, chartAction{asScalar, "$port"})
	first.set("metadata/name", chartAction{asScalar, `printf "` + name + `-%d" $pod`})
	spec, key := first.locate("spec/selector")
	spec[key] = merged(spec[key], `(dict "apps.kubernetes.io/pod-index" (toString $pod))`)
	first.open, first.close = "{{- range $pod, $port := "+requiredValue(v.name)+" }}\n---\n", "{{- end }}\n"
	r.objects["Service/"+name+"-pods"] = first
	r.objects["ConfigMap/"+name].set("data", chartAction{asBlock, `include "millrace.outsidePorts" $ | fromYaml`})
}
