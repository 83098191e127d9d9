package transform

import (
	"errors"

	"github.com/millrace-io/millrace/connect"
)

var (
	schemaName        = connect.Optional("schema.name", "", "The schema's new name.", connect.NullDefault(), connect.Importance("HIGH"))
	schemaVersion     = connect.Optional("schema.version", 0, "The schema's new version.", connect.NullDefault(), connect.Importance("HIGH"))
	setSchemaMetadata = sided("SetSchemaMetadata",
		"Sets the name or version of the schema.", connect.ConfigDef{schemaName, schemaVersion, replaceNull}, newSetSchema)
)

func newSetSchema(c connect.Config) (change, error) {
	if !schemaName.IsSet(c) && !schemaVersion.IsSet(c) {
		return nil, errors.New("Neither schema name nor version configured")
	}
	name, number, replace := schemaName.Get(c), schemaVersion.Get(c), replaceNull.Get(c)
	var schemas memo[*connect.Schema]
	return func(_ *connect.Record, d *connect.Datum) error {
		if d.Schema == nil {
			if d.IsNull() {
				return nil
			}
			return errors.New("Schema required for [updating schema metadata]")
		}
		s, _ := schemas.get(d.Schema, func() (*connect.Schema, error) {
			s := d.Schema
			if schemaName.IsSet(c) {
				s = s.Named(name)
			}
			if schemaVersion.IsSet(c) {
				s = s.WithVersion(number)
			}
			return s, nil
		})
		if d.Type() == connect.TypeStruct {
			values := make([]connect.Value, len(s.Fields()))
			for i, v := range d.StructFields() {
				values[i] = field(s.Fields()[i], v, replace)
			}
			d.Value = connect.StructValue(s, values...)
		}
		d.Schema = s
		return nil
	}, nil
}
