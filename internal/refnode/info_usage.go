package refnode

import (
	"fmt"
	"math/bits"
	"runtime/metrics"
	"strconv"
	"strings"
)

// zeros adds INFO fields with the value 0, for features that this node does not have.
func (i *info) zeros(names ...string) {
	for _, name := range names {
		i.add(name, 0)
	}
}

// size adds two INFO fields for a size of n bytes: the exact number, and a human-readable form with a unit.
func (i *info) size(name string, n int64) {
	i.add(name, n)
	if unit := (bits.Len64(uint64(n)) - 1) / 10; unit > 0 {
		i.add(name+"_human", fmt.Sprintf("%.2f%c", float64(n)/float64(int64(1)<<(10*unit)), "BKMGTPE"[unit]))
	} else {
		i.add(name+"_human", fmt.Sprintf("%dB", n))
	}
}

func (i *info) decimal(name string, value float64) { i.add(name, fmt.Sprintf("%.2f", value)) }

func processMetric(name string) metrics.Value {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value
}

// infoCPU writes the CPU times of the whole process, as the Go runtime estimates them. Garbage collection counts as
// system time.
func (n *Node) infoCPU(i *info) {
	i.add("used_cpu_sys", fmt.Sprintf("%.6f", processMetric("/cpu/classes/gc/total:cpu-seconds").Float64()))
	i.add("used_cpu_user", fmt.Sprintf("%.6f", processMetric("/cpu/classes/user:cpu-seconds").Float64()))
	i.zeros("used_cpu_sys_children", "used_cpu_user_children", "used_cpu_sys_main_thread", "used_cpu_user_main_thread")
}

func (n *Node) infoCommands(i *info) {
	for _, spec := range n.stats.used() {
		c := n.stats.calls[spec]
		micros := c.took.Microseconds()
		i.add("cmdstat_"+spec.Name, fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			c.ran, micros, float64(micros)/float64(max(c.ran, 1)), c.rejected, c.failed))
	}
}

func (n *Node) infoLatencies(i *info) {
	for _, spec := range n.stats.used() {
		c := n.stats.calls[spec]
		if c.ran == 0 || n.parameter("latency-tracking") == "no" {
			continue
		}
		var parts []string
		for text := range strings.FieldsSeq(n.parameter("latency-tracking-info-percentiles")) {
			percent, _ := strconv.ParseFloat(text, 64)
			parts = append(parts, fmt.Sprintf("p%v=%d.000", percent, c.percentile(percent)))
		}
		i.add("latency_percentiles_usec_"+spec.Name, strings.Join(parts, ","))
	}
}
