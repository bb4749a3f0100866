package advice

import (
	"regexp"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/shell"
)

// commandLines has the line for each phrase of a remedy. $1 is the group of the phrase as one word, and $* as several.
// {node}, {server} and {slots} stand for the subject of a finding, and {backup} for the backup of an unfinished restore. {health} is
// "ops health", unless that command prints the line. No line has -yes or stops a node, because it can be pasted out of turn.
// Only a finding fills in {force} and {takeover}: they are a last resort, and its lines follow the conditions.
var commandLines = []struct {
	phrase *regexp.Regexp
	line   string
}{
	{regexp.MustCompile(`run Health(?:$|[,;])|that Health lists`), "{health} {cluster}"},
	{regexp.MustCompile(`run Fix(?:$|[,;]| first)`), "ops fix {cluster}"},
	{regexp.MustCompile(`(?:add|run Fix with) SetAsideStrays`), "ops fix {cluster} -set-aside-strays"},
	{regexp.MustCompile(`Fix with SetAsideConflicts`), "ops fix {cluster} -set-aside-conflicts"},
	{regexp.MustCompile(`Fix with GiveUp`), "ops fix {cluster} -give-up {slots}"},
	{regexp.MustCompile(`ForceFailover for (\S+:\d+)`), "ops failover {cluster} {force} $1"},
	{regexp.MustCompile(`ForceFailover with Takeover for (\S+:\d+)`), "ops failover {cluster} {takeover} $1"},
	{regexp.MustCompile(` Failover for (\S+:\d+)`), "ops failover {cluster} $1"},
	{regexp.MustCompile(`run Backup`), "ops backup {cluster} NEW_DIRECTORY"},
	{regexp.MustCompile(`run Restore again`), "ops restore {cluster} {backup}"},
	{regexp.MustCompile(`run Restore with Slots (\d+(?:[-,]\d+)*)`), "ops restore {cluster} -slots $1 BACKUP"},
	{regexp.MustCompile(` Rebalance`), "ops rebalance {cluster}"},
	{regexp.MustCompile(` RemoveNode`), "ops remove {cluster} {node}"},
	{regexp.MustCompile(`AddNode with (?:a new node as a replica|a replica|another one)`), "ops add {cluster} -replica-of {node} NEW_NODE"},
	{regexp.MustCompile(`AddNode (?:with a new node as a third master|and Rebalance)`), "ops add {cluster} NEW_NODE"},
	{regexp.MustCompile(`send (?:it )?(BGSAVE|CLIENT UNPAUSE|SCRIPT KILL)`), "redis-cli {server} $*"},
	{regexp.MustCompile(`cluster-announce-ip to ([\da-f.:]+),`), "redis-cli {server} CONFIG SET cluster-announce-ip $1"},
}

// Commands returns the lines for the commands that a remedy names, in its order. `subject` replaces {cluster} and the other
// words in braces. A line is left out if one of them stays.
func Commands(remedy string, subject *strings.Replacer) (lines []string) {
	byPosition := make([]string, len(remedy))
	for _, command := range commandLines {
		if match := command.phrase.FindStringSubmatchIndex(remedy); match != nil {
			line, argument := subject.Replace(command.line), ""
			if len(match) > 2 {
				argument = remedy[match[2]:match[3]]
			}
			byPosition[match[0]] = strings.NewReplacer("$1", shell.Word(argument), "$*", argument).Replace(line)
		}
	}
	for _, line := range byPosition {
		if line != "" && !strings.Contains(line, "{") && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}
