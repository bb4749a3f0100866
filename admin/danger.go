package admin

import (
	"fmt"
	"slices"
	"strings"
)

// A Danger is a loss or a leak of data that a plan foresees, because of something that it has seen in this cluster.
// The general risks of an operation are not dangers.
type Danger struct {
	Name string `json:"name"` // for [Plan.Accept], such as "only-copy"
	Text string `json:"text"` // what would be lost, and how to avoid that
}

// Accept lets the plan run despite the dangers with these names. Call it before Run.
func (p *Plan) Accept(names ...string) { p.accepted = append(p.accepted, names...) }

// Refusal returns the error with which Run would refuse to start: [ErrDataAtRisk], with the dangers that are not
// accepted. It returns nil if there are none.
func (p *Plan) Refusal() error { return failed(p.Operation, p.refuse(p.dangers...)) }

// foresee adds a danger. If an option of the operation already says that the caller accepts this loss, as AllowEviction
// does, return an error that names the option instead.
func (p *Plan) foresee(name, format string, args ...any) {
	p.foreseeAll([]Danger{{Name: name, Text: fmt.Sprintf(format, args...)}})
}

func (p *Plan) foreseeAll(dangers []Danger) {
	for _, danger := range dangers {
		if !slices.Contains(p.dangers, danger) {
			p.dangers = append(p.dangers, danger)
			p.Dangers = append(p.Dangers, danger)
		}
	}
}

// refuse returns an error if one of the dangers is not accepted. An action calls it for a danger that it finds while
// the plan runs.
func (p *Plan) refuse(dangers ...Danger) error {
	var texts, names []string
	for _, danger := range dangers {
		if slices.Contains(p.accepted, danger.Name) {
			continue
		}
		texts = append(texts, danger.Text)
		if name := fmt.Sprintf("Accept %q", danger.Name); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(texts) == 0 {
		return nil
	}
	return refusal(fmt.Sprintf("%s; to accept that, use %s", strings.Join(texts, "; "), strings.Join(names, " ")))
}

// A refusal is an ErrDataAtRisk without its text, which does not fit a leak.
type refusal string

func (r refusal) Error() string { return "refused: " + string(r) }
func (refusal) Unwrap() error   { return ErrDataAtRisk }
