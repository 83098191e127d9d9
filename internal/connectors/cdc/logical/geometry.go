package logical

import (
	"github.com/millrace-io/millrace/connect"
	types "github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var (
	wkbField  = envelope.Field("wkb", connect.BytesSchema)
	sridField = envelope.Field("srid", connect.Int32Schema.Optional())
)

// The schemas of geometric values.
var (
	Point = shapeSchema(types.DebeziumPoint.Name, "Geometry (POINT)", double("x"), double("y"),
		envelope.Field("wkb", connect.BytesSchema.Optional()), sridField)
	Circle = shapeSchema("io.debezium.data.geometry.Circle", "Geometry (CIRCLE)",
		envelope.Field("center", Point), double("radius")).Optional()
	Line      = shapeSchema("io.debezium.data.geometry.Line", "Geometry (LINE)", double("a"), double("b"), double("c")).Optional()
	Geography = shapeSchema(types.DebeziumGeography.Name, "Geography", wkbField, sridField)
	Geometry  = shapeSchema(types.DebeziumGeometry.Name, "Geometry", wkbField, sridField,
		envelope.Field("extensions", connect.MapOf(connect.StringSchema, connect.StringSchema).Optional())).WithVersion(2).Optional()
)

func shapeSchema(name, doc string, fields ...connect.Field) *connect.Schema {
	return envelope.Struct(name, fields...).WithDoc(doc)
}

func double(name string) connect.Field { return envelope.Field(name, connect.Float64Schema) }
