import '../connection/connection.dart';
import '../connection/link.dart';
import '../model/json.dart';
import '../model/values.dart';
import '../tasks/scope.dart';
import 'status_writer.dart';
import 'synced.dart';

/// An app has little time before the system freezes it.
const _suspendTimeout = Duration(seconds: 1);

/// What the user reports about themselves: activity and rich presence.
final class Session {
  Session(this._connection, this._status)
    : meta = Synced(const {}, _status, _connection.report),
      _activity = Synced(SessionActivity.active, _status, _connection.report) {
    _connection.onEachLink(_connection.scope, _serve);
  }

  final Synced<Json> meta;
  final Connection _connection;
  final StatusWriter _status;
  final Synced<SessionActivity> _activity;
  SessionActivity _foregroundActivity = SessionActivity.active;
  Scope? _suspension;

  bool get isIdle => _activity.wanted.value == SessionActivity.idle;

  bool get isInUse => !isIdle || _status.isPending;

  void setActivity(SessionActivity activity) {
    _foregroundActivity = activity;
    if (_suspension == null) _activity.wanted.value = activity;
    if (activity == SessionActivity.active) onUsed();
  }

  /// An unused client stays disconnected: it would only compete for the user's sessions.
  void onDisplaced() {
    if (!isInUse) _connection.suspend();
  }

  /// Reconnects after a displacement, unless the app has suspended the client.
  void onUsed() {
    if (_suspension == null) _connection.resume();
  }

  void suspend() {
    if (_suspension != null) return;
    _activity.wanted.value = SessionActivity.idle;
    final suspension = _suspension = _connection.scope.child();
    if (_connection.link == null) return _connection.suspend();
    suspension.spawn(() async {
      // What the app has just set is sent first, even if the session is idle already.
      await suspension.sleep(Duration.zero);
      final stored = _activity.stored;
      await suspension.until([stored], () => stored.value == SessionActivity.idle, timeout: _suspendTimeout);
      _connection.suspend();
    });
  }

  void resume() {
    _suspension?.cancel();
    _suspension = null;
    _activity.wanted.value = _foregroundActivity;
    _connection.resume();
  }

  Future<void> _serve(Link link) {
    if (!link.handshake.resumed) {
      _activity.stored.value = link.handshake.requestedIdle ? SessionActivity.idle : SessionActivity.active;
      meta.stored.value = const {};
    }
    return Future.wait([
      _activity.keepInSync(link.scope, (activity) => link.request({'type': 'activity', 'state': activity.name})),
      meta.keepInSync(link.scope, (meta) => link.request({'type': 'activity', 'meta': meta})),
    ]);
  }
}
