package avro

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/registry/format"
)

// tagsKey is the attribute that holds the tags of a record or a field.
const tagsKey = "confluent:tags"

// Retag adds and removes tags of a record, or of a field as RECORD.FIELD. It changes the schema, which must be the caller's own.
func (s *Schema) Retag(path string, record bool, add, remove []string) error {
	props, err := s.attributesOf(path, record)
	if err != nil {
		return err
	}
	tags := props.tags()
	if at := slices.Index(props.keys, tagsKey); at >= 0 {
		props.keys, props.values = slices.Delete(props.keys, at, at+1), slices.Delete(props.values, at, at+1)
	}
	has, removed := make(map[string]bool, len(tags)), make(map[string]bool, len(remove))
	for _, tag := range tags {
		has[tag] = true
	}
	for _, tag := range add {
		if !has[tag] {
			has[tag] = true
			tags = append(tags, tag)
		}
	}
	for _, tag := range remove {
		removed[tag] = true
	}
	tags = slices.DeleteFunc(tags, func(tag string) bool { return removed[tag] })
	if len(tags) == 0 {
		return nil
	}
	list := &format.Node{Kind: format.Array}
	for _, tag := range tags {
		list.Items = append(list.Items, &format.Node{Kind: format.String, Text: tag})
	}
	props.keys, props.values = append(props.keys, tagsKey), append(props.values, list)
	return nil
}

// Tagged is a record, or a field as RECORD.FIELD, with its tags.
type Tagged struct {
	Path   string
	Record bool
	Tags   []string
}

// Tagged lists the records and fields of the schema's own text that have tags.
func (s *Schema) Tagged() (all []Tagged) {
	add := func(path string, record bool, props *attributes) {
		if tags := props.tags(); len(tags) > 0 {
			all = append(all, Tagged{path, record, tags})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.types)) {
		if s.known[name] != nil {
			continue
		}
		add(name, true, &s.types[name].props)
		for _, f := range s.types[name].fields {
			add(name+"."+f.name, false, &f.props)
		}
	}
	return all
}

func (a *attributes) tags() (tags []string) {
	if at := slices.Index(a.keys, tagsKey); at >= 0 {
		for _, item := range a.values[at].Items {
			tags = append(tags, item.Text)
		}
	}
	return tags
}

func (s *Schema) attributesOf(path string, record bool) (*attributes, error) {
	if record {
		if t := s.types[path]; t != nil && s.known[path] == nil {
			return &t.props, nil
		}
		return nil, fmt.Errorf("the schema defines no record %q", path)
	}
	dot := strings.LastIndexByte(path, '.')
	if dot > 0 && s.known[path[:dot]] == nil {
		if t := s.types[path[:dot]]; t != nil {
			for _, f := range t.fields {
				if f.name == path[dot+1:] {
					return &f.props, nil
				}
			}
		}
	}
	return nil, fmt.Errorf("the schema defines no field %q; it is RECORD.FIELD", path)
}
