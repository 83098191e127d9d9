package console

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// Package json decodes null as "" or 0, which would be a valid setting, partition or broker id. The types in this file reject null instead.

// settingMap is the settings of a request.
type settingMap map[string]string

// UnmarshalJSON implements json.Unmarshaler.
func (m *settingMap) UnmarshalJSON(text []byte) error {
	var given map[string]*string
	if err := json.Unmarshal(text, &given); err != nil || given == nil {
		return err
	}
	*m = make(settingMap, len(given))
	for name, value := range given {
		if value == nil {
			return fmt.Errorf("the setting %.200q is null; a value is a string", name)
		}
		(*m)[name] = *value
	}
	return nil
}

// idList is the numbers of partitions or brokers in a request.
type idList []int32

// UnmarshalJSON implements json.Unmarshaler.
func (l *idList) UnmarshalJSON(text []byte) error {
	if text[0] == '[' && bytes.Contains(text, []byte("null")) {
		return errors.New("a list of partitions or brokers has a null")
	}
	return json.Unmarshal(text, (*[]int32)(l))
}
