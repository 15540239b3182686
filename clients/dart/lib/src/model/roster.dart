part of 'values.dart';

/// After [rejected] and [removed], the client tries again with each new token, connection or listener.
enum RosterStatus {
  loading,
  following,

  /// The members are the last known ones, marked as stale.
  reconnecting,
  rejected,

  /// The user is no longer a member.
  removed,

  /// The client is closed. This is final.
  unfollowed,
}

/// The members of a group who are not offline.
final class Roster extends _Value {
  const Roster(this.status, {this.members = const [], this.online = 0, this.complete = true, this.error});

  final RosterStatus status;

  /// Sorted by ID, and including the user.
  final List<Presence> members;
  final int online;

  /// False while too many members are online for the server to send them. Use `groupMembers` then.
  final bool complete;

  /// Why the roster is rejected or removed, or why the request is being retried.
  final RollcallException? error;

  @override
  List<Object?> get _fields => [status, members, online, complete, error];
}
