// Implements the adapter protocol of clients/conformance.
import 'dart:async';
import 'dart:convert';
import 'dart:io';

import 'package:rollcall/rollcall.dart';

extension type Request(Map<String, Object?> json) {
  T field<T>(String name) => json[name] as T;

  List<T> list<T>(String name) => field<List<Object?>>(name).cast();
}

final apps = <String, App>{};

Future<void> main() async {
  await for (final line in stdin.transform(utf8.decoder).transform(const LineSplitter())) {
    unawaited(respond(jsonDecode(line) as Request));
  }
  exit(0);
}

Future<void> respond(Request request) async {
  final (id, name) = (request.field<int>('id'), request.field<String>('client'));
  if (request.field<String>('op') == 'connect') apps[name] = App(request);
  try {
    print(jsonEncode({'id': id, 'result': await apps[name]?.call(request)}));
  } on RollcallException catch (error) {
    print(jsonEncode({'id': id, 'error': error.code}));
  }
}

final class App {
  App(Request options)
    : rollcall = Rollcall(
        options.list('urls'),
        getToken: (_) => File(options.field('token_file')).readAsString(),
        pingInterval: options.json['ping_ms'] == null ? null : Duration(milliseconds: options.field('ping_ms')),
      ) {
    rollcall.errors.listen((reported) => error = reported);
  }

  final Rollcall rollcall;
  final watched = <String, Presence?>{};
  final rooms = <String, Room>{};
  final rosters = <String, Roster>{};
  RollcallException? error;

  Future<Object?> call(Request request) async => switch (request.field<String>('op')) {
    'view' => view(),
    'get_dnd' => encodeDnd(await rollcall.fetchDnd()),
    'snooze' => encodeDnd(await rollcall.snooze(Duration(seconds: request.field('expires_in_s')))),
    'set_dnd_schedule' when request.json['schedule'] == null => encodeDnd(await rollcall.deleteDndSchedule()),
    'set_dnd_schedule' => encodeDnd(await rollcall.setDndSchedule(decodeSchedule(request.field('schedule')))),
    'end_dnd' => encodeDnd(await rollcall.endDnd()),
    _ => start(request),
  };

  Null start(Request request) {
    switch (request.field<String>('op')) {
      case 'connect':
        unawaited(rollcall.connect());
      case 'close':
        unawaited(rollcall.close());
      case 'suspend':
        rollcall.suspend();
      case 'resume':
        rollcall.resume();
      case 'network_changed':
        rollcall.networkChanged();
      case 'set_activity':
        rollcall.setActivity(SessionActivity.values.byName(request.field('activity')));
      case 'set_meta':
        rollcall.setSessionMeta(request.field('meta'));
      case 'set_status':
        final result = rollcall.setStatus(
          Status.values.byName(request.field('status')),
          text: request.field('text'),
          showOffline: request.json['show_offline'] == true,
          clearOfflineText: request.json['clear_offline_text'] == true,
        );
        unawaited(
          result.onError<RollcallException>((rejection, _) {
            error = rejection;
          }),
        );
      case 'watch':
        for (final user in request.list<String>('users')) {
          rollcall.presence(user).listen((presence) => watched[user] = presence);
        }
      case 'join':
        replace(rollcall.join(request.field('room'), state: request.field('state')));
      case 'observe':
        replace(rollcall.observe(request.field('room')));
      case 'set_state':
        rooms[request.field<String>('room')]!.setState(request.field('state'));
      case 'leave':
        rooms.remove(request.field<String>('room'))?.leave();
      case 'follow':
        rollcall.roster(request.field('group')).listen((roster) => rosters[request.field('group')] = roster);
      case final op:
        throw ArgumentError.value(op, 'op');
    }
  }

  void replace(Room room) {
    rooms[room.id]?.leave();
    rooms[room.id] = room;
  }

  Object view() => {
    'state': rollcall.connectionStatus.value.name,
    'error': (rollcall.closeCause ?? error)?.code,
    'my_status': rollcall.myStatus.value?.status.name,
    'show_offline': rollcall.myStatus.value?.showOffline,
    if (rollcall.dnd.value case final dnd?) 'dnd': encodeDnd(dnd),
    'presences': {
      for (final shown in [...watched.values.nonNulls, ...rollcall.friends.value])
        shown.user: {'status': shown.status.name, 'text': shown.text, 'version': shown.version, 'stale': shown.stale},
    },
    'rooms': {
      for (final room in rooms.values)
        room.id: {for (final member in room.snapshot.value.members) member.user: member.state},
    },
    'rosters': {
      for (final MapEntry(:key, :value) in rosters.entries)
        key: {for (final member in value.members) member.user: member.status.name},
    },
  };
}

DndSchedule decodeSchedule(Request schedule) => DndSchedule(
  timeZone: schedule.field('time_zone'),
  periods: [
    for (final period in schedule.list<Request>('periods'))
      DndPeriod(
        days: period.list<String>('days').map(Weekday.values.byName).toSet(),
        from: period.field('from'),
        to: period.field('to'),
      ),
  ],
);

Object encodeDnd(Dnd dnd) => {
  'active': dnd.active,
  'until': dnd.until?.millisecondsSinceEpoch,
  'snooze_until': dnd.snoozeUntil?.millisecondsSinceEpoch,
  'schedule': switch (dnd.schedule) {
    null => null,
    DndSchedule(:final timeZone, :final periods) => {
      'time_zone': timeZone,
      'periods': [
        for (final DndPeriod(:days, :from, :to) in periods)
          {'days': days.map((day) => day.name).toList(), 'from': from, 'to': to},
      ],
    },
  },
};
