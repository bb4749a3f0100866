// Package schema is the input of ent's generator.
package schema

import (
	"entgo.io/ent"
	"entgo.io/ent/schema/edge"
	"entgo.io/ent/schema/field"
)

// An Employee has a manager, so its model gets edges and an unexported foreign key.
type Employee struct{ ent.Schema }

// Fields returns the columns.
func (Employee) Fields() []ent.Field { return []ent.Field{field.String("name")} }

// Edges returns the relations.
func (Employee) Edges() []ent.Edge {
	return []ent.Edge{edge.To("reports", Employee.Type).From("manager").Unique()}
}
