//go:build integration

package difftest

// weightedTemplates is a list of templates, together with the sum of their weights.
type weightedTemplates struct {
	templates []template
	total     int
}

var (
	shapeTable    = newWeighted(templates)
	fixedTable    = newWeighted(fixedTemplates)
	topologyTable = newWeighted(topologyTemplates)
)

func newWeighted(shapes []template) weightedTemplates {
	t := weightedTemplates{templates: shapes}
	for _, s := range shapes {
		t.total += s.weight
	}
	return t
}

func (t weightedTemplates) draw(src source) template {
	n := src.IntN(t.total)
	for _, s := range t.templates {
		if n -= s.weight; n < 0 {
			return s
		}
	}
	panic("unreachable: the weights sum up to the total")
}
