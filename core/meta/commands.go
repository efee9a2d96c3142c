package meta

import (
	"fmt"
	"reflect"
)

// commands is every command by its kind, the number that it has in the log. To add one, write its type with an apply method and add its line here: a kind
// that was never used, and the number after [LevelNewest] as its level. It can be proposed then, and is refused until the cluster has that level.
var commands = []commandSpec{
	command[Init](1, LevelFirst),
	command[RegisterNode](2, LevelFirst),
	command[FenceNode](3, LevelFirst),
	command[CreateTopics](4, LevelFirst),
	command[DeleteTopics](5, LevelFirst),
	command[CreatePartitions](6, LevelFirst),
	command[AlterConfigs](7, LevelFirst),
	command[AllocateProducerIDs](8, LevelFirst),
	command[ReportShard](9, LevelFirst),
	command[ConfirmRemovals](10, LevelFirst),

	command[AssignShards](20, LevelFirst),
	command[DrainNode](21, LevelFirst),
	command[UnregisterNode](22, LevelFirst),
	command[ReplicasRemoved](23, LevelFirst),
	command[ConfirmReplicaRemovals](24, LevelFirst),
	command[RequestBalance](25, LevelFirst),
	command[EndBalance](26, LevelFirst),
	command[RefoundShard](27, LevelFirst),
	command[SetLevel](28, LevelFirst), // proposed only when every node is ready for the level that it sets
	command[RemoveShards](29, LevelAddresses),

	command[ChangeMoves](30, LevelFirst),
	command[RestartMove](31, LevelFirst),
	command[FinishMove](32, LevelFirst),
	command[LoseShard](33, LevelLost),
	command[ReportRescue](34, LevelRecovery),
	command[ConfirmPurge](35, LevelTiering),

	command[AlterCredentials](40, LevelIdentities),
	command[AlterRights](41, LevelIdentities),
	command[AlterQuotas](42, LevelIdentities),
	command[AlterTokens](43, LevelIdentities),
}

// kind numbers a command in the log.
type kind uint8

type commandSpec struct {
	kind  kind
	level Level
	typ   reflect.Type
	make  func() Command
}

func command[T any, C interface {
	*T
	Command
}](k kind, level Level) commandSpec {
	return commandSpec{kind: k, level: level, typ: reflect.TypeFor[C](), make: func() Command { return C(new(T)) }}
}

var (
	commandsByKind = indexCommands(func(s commandSpec) kind { return s.kind })
	commandsByType = indexCommands(func(s commandSpec) reflect.Type { return s.typ })
)

func indexCommands[K comparable](key func(commandSpec) K) map[K]commandSpec {
	m := make(map[K]commandSpec, len(commands))
	for _, s := range commands {
		if _, ok := m[key(s)]; ok {
			panic(fmt.Sprintf("BUG: metadata command %s (kind %d) is registered twice", s.typ, s.kind))
		}
		m[key(s)] = s
	}
	return m
}

func specOf(c Command) commandSpec {
	s, ok := commandsByType[reflect.TypeOf(c)]
	if !ok {
		panic(fmt.Sprintf("BUG: metadata command %T is not registered", c))
	}
	return s
}

func kindOf(c Command) kind { return specOf(c).kind }

// CommandLevel returns the level that a cluster needs before a command may be proposed.
func CommandLevel(c Command) Level { return specOf(c).level }

func newCommand(k kind) (Command, error) {
	s, ok := commandsByKind[k]
	if !ok {
		return nil, fmt.Errorf("command kind %d: %w", k, ErrNewer)
	}
	return s.make(), nil
}
