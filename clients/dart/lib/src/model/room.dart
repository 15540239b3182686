part of 'values.dart';

/// The state of a membership.
enum RoomStatus {
  joining,

  /// The members are current, also in an observed room.
  joined,

  /// The members are the last known ones. The client rejoins automatically.
  reconnecting,
  rejected,
  removed,
  left;

  /// Whether the membership has ended. Join again to start another.
  ///
  /// A handle that is rejected with `limit_exceeded` does that by itself when the client leaves another room.
  bool get isFinal => this == rejected || this == removed || this == left;
}

/// A room at one moment.
final class RoomSnapshot extends _Value {
  const RoomSnapshot(this.status, {this.members = const [], this.total = 0, this.me, this.error});

  final RoomStatus status;

  /// The listed members, in the order in which they joined.
  final List<Member> members;

  /// The number of listed and counted members.
  final int total;

  /// This session's member ID, if it is listed.
  final String? me;

  /// Why the membership has ended, or why the join is being retried.
  final RollcallException? error;

  @override
  List<Object?> get _fields => [status, members, total, me, error];
}

/// One session in a room. A user with two devices is two members.
final class Member extends _Value {
  const Member(this.id, {required this.user, required this.device, required this.state, required this.since});

  final String id;
  final String user;
  final String device;
  final Map<String, Object?> state;

  /// When the member joined.
  final DateTime since;

  @override
  List<Object?> get _fields => [id, user, device, state, since];
}

/// A user in a room, with one member for each tab or device.
final class RoomUser extends _Value {
  const RoomUser(this.user, this.members);

  final String user;
  final List<Member> members;

  @override
  List<Object?> get _fields => [user, members];
}
