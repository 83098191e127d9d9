package plugin

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// MakeConverter creates the converter for a key such as key.converter from the connector's configuration, or else from the worker's.
func (s *Set) MakeConverter(key string, use connect.Use, connector, worker map[string]string) (connect.Converter, string, error) {
	props := connector
	if strings.TrimSpace(connector[key]) == "" {
		props = worker
	}
	name := strings.TrimSpace(props[key])
	if name == "" && use == connect.ForHeader {
		name = "org.apache.kafka.connect.storage.SimpleHeaderConverter"
	}
	if name == "" {
		return nil, "", fmt.Errorf("neither the connector nor the worker has %s", key)
	}
	class, err := s.Converter(name)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", key, err)
	}
	c, err := class.Config.Parse(under(props, key+"."))
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", key, err)
	}
	made, err := class.New(c, use)
	return made, class.Class, err
}

// Step is one transform of a chain, with the predicate that decides whether it applies to a record.
type Step struct {
	Name, Class string
	Apply       connect.Transform
	If          connect.Predicate // nil: always
	Negate      bool
}

// CloseChain closes the transforms that hold something, such as a database.
func CloseChain(steps []Step) (err error) {
	for _, step := range steps {
		if closer, ok := step.Apply.(io.Closer); ok {
			err = errors.Join(err, closer.Close())
		}
	}
	return err
}

// MakeChain makes the transforms of a connector. The caller ends them with CloseChain.
func (s *Set) MakeChain(props map[string]string) (_ []Step, err error) {
	c, err := common.Parse(props)
	if err != nil {
		return nil, err
	}
	var steps []Step
	defer func() {
		if err != nil {
			CloseChain(steps)
		}
	}()
	for _, name := range Transforms.Get(c) {
		step, predicate, err := s.makeStep(name, props)
		if err != nil {
			return nil, err
		}
		steps = append(steps, step)
		if predicate != "" {
			if steps[len(steps)-1].If, err = s.makePredicate(predicate, props); err != nil {
				return nil, err
			}
		}
	}
	return steps, nil
}

// makeStep makes a transform, and returns the name of its predicate.
func (s *Set) makeStep(name string, props map[string]string) (_ Step, predicate string, _ error) {
	prefix := "transforms." + name + "."
	class, err := s.Transform(props[prefix+"type"])
	if err != nil {
		return Step{}, "", fmt.Errorf("%stype: %w", prefix, err)
	}
	own, err := slices.Concat(stepKeys, class.Config).Parse(under(props, prefix))
	if err != nil {
		return Step{}, "", fmt.Errorf("the transform %s: %w", name, err)
	}
	step := Step{Name: name, Class: class.Class, Negate: stepNegate.Get(own)}
	if step.Apply, err = class.New(own); err != nil {
		return Step{}, "", fmt.Errorf("the transform %s: %w", name, err)
	}
	return step, stepPredicate.Get(own), nil
}

// build makes each transform, predicate and converter of a connector as its tasks will, so that a configuration with which they would
// fail never replaces one that works.
func (s *Set) build(v *validation, rules Rules) {
	try := func(key, prefix string, build func() error) {
		for _, value := range under(v.props, prefix) {
			if rules.Offline && strings.Contains(value, "${") {
				return
			}
		}
		if err := build(); err != nil && !errors.Is(err, connect.ErrRetriable) {
			v.fail(key, err.Error())
		}
	}
	c, _ := common.Parse(v.props) // the validation has found no error
	for _, name := range Transforms.Get(c) {
		prefix := "transforms." + name + "."
		try(prefix+"type", prefix, func() error {
			step, _, err := s.makeStep(name, v.props)
			_ = CloseChain([]Step{step}) // it has seen no record
			return err
		})
	}
	for _, name := range Predicates.Get(c) {
		prefix := "predicates." + name + "."
		try(prefix+"type", prefix, func() error {
			_, err := s.makePredicate(name, v.props)
			return err
		})
	}
	for key, use := range converterUses {
		if !rules.Offline && strings.TrimSpace(v.props[key]) != "" { // a converter reads key stores, which only the worker has
			try(key, key+".", func() error {
				_, _, err := s.MakeConverter(key, use, v.props, nil)
				return err
			})
		}
	}
}

var converterUses = map[string]connect.Use{
	"key.converter": connect.ForKey, "value.converter": connect.ForValue, "header.converter": connect.ForHeader,
}

func (s *Set) makePredicate(name string, props map[string]string) (connect.Predicate, error) {
	prefix := "predicates." + name + "."
	class, err := s.Predicate(props[prefix+"type"])
	if err != nil {
		return nil, fmt.Errorf("%stype: %w", prefix, err)
	}
	own, err := class.Config.Parse(under(props, prefix))
	if err != nil {
		return nil, fmt.Errorf("the predicate %s: %w", name, err)
	}
	return class.New(own)
}

// Common returns the keys that every connector has, parsed: those of sources and of sinks are read from it as well.
func Common(props map[string]string) (connect.Config, error) {
	return slices.Concat(common, sinkKeys, sourceKeys).Parse(props)
}
