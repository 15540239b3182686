part of 'values.dart';

/// A user's availability.
enum Status {
  /// As a manual status, it means automatic: the user appears away when idle.
  online,
  away,
  dnd,

  /// Cannot be set.
  offline,

  /// Only a manual status. Others see [offline].
  invisible,

  /// A status that this version of the client does not know. Cannot be set.
  other,
}

/// A user whose sessions are all idle appears away.
enum SessionActivity { active, idle }

/// The public state of a user.
final class Presence extends _Value {
  const Presence(
    this.user,
    this.status, {
    this.text,
    this.meta = const {},
    this.since,
    this.lastSeen,
    this.devices = const [],
    this.version = 0,
    this.stale = false,
  });

  final String user;
  final Status status;
  final String? text;

  /// Rich presence, and the `meta` of the manual status.
  final Map<String, Object?> meta;

  /// When this status began.
  final DateTime? since;

  /// When an offline user was last seen, unless they hide it.
  final DateTime? lastSeen;
  final List<String> devices;
  final int version;

  /// The server cannot confirm this state, or the client is not connected. It does not mean that the user is offline.
  final bool stale;

  /// A copy that is [stale].
  Presence toStale() => Presence(
    user,
    status,
    text: text,
    meta: meta,
    since: since,
    lastSeen: lastSeen,
    devices: devices,
    version: version,
    stale: true,
  );

  @override
  List<Object?> get _fields => [user, status, text, meta, since, lastSeen, devices, version, stale];
}

/// The status that the user has chosen, on any device.
final class ManualStatus extends _Value {
  const ManualStatus(this.status, {this.text, this.meta = const {}, this.expiresAt, this.showOffline = false});

  final Status status;
  final String? text;
  final Map<String, Object?> meta;
  final DateTime? expiresAt;

  /// Whether others still see [text] and [meta] while the user is offline.
  final bool showOffline;

  @override
  List<Object?> get _fields => [status, text, meta, expiresAt, showOffline];
}

/// Durable data about a user. It is empty if the user has none or is not visible.
final class Profile extends _Value {
  const Profile(this.user, {this.name, this.meta = const {}});

  final String user;
  final String? name;
  final Map<String, Object?> meta;

  @override
  List<Object?> get _fields => [user, name, meta];
}
