import 'dart:collection';

import '../connection/connection.dart';
import '../connection/link.dart';
import '../model/exception.dart';
import '../model/message.dart';
import '../model/values.dart';
import '../tasks/cell.dart';
import '../tasks/retry.dart';
import '../tasks/scope.dart';

/// The client's subscription to the roster of one group.
final class Group {
  Group(this._id, this._scope, this._connection);

  final String _id;
  final Scope _scope;
  final Connection _connection;
  final _roster = Cell(const Roster(RosterStatus.loading));
  final _members = SplayTreeMap<String, Presence>();
  Scope? _running;
  bool _isPartial = false;
  bool _wasMember = false;

  /// Whether the server has accepted the current request. Frames before that belong to an earlier subscription.
  bool _isFollowing = false;

  bool get _isDenied => const {RosterStatus.rejected, RosterStatus.removed}.contains(_roster.value.status);

  /// Starts to follow the group, or tries again if that was denied.
  Cell<Roster> follow() {
    if (_running == null || _isDenied) {
      _running?.cancel();
      _clear();
      _connection.onEachLink(_running = _scope.child(), _serve);
    }
    return _roster;
  }

  void receive(Message frame) {
    if (!_isFollowing) return;
    switch (frame.type) {
      case 'roster':
        if (!_isPartial) _members.clear();
        _isPartial = frame.more;
        _update(frame, complete: frame.field('complete'));
      case 'group':
        frame.list<String>('gone').forEach(_members.remove);
        _update(frame, complete: _roster.value.complete);
      case 'unfollowed':
        _deny(RollcallException('forbidden', 'The user is no longer a member of group $_id.'));
    }
  }

  Future<void> _serve(Link link) async {
    link.scope.onCancel(_onLost);
    final tokens = _connection.tokens;
    Future<void> request() => link.scope.retryTransient(() => _request(link), onRetry: _showError);
    while (true) {
      // The last known members must not stay visible while a new token is fetched.
      final error = await failureOf(_isDenied ? request() : tokens.retryForbidden(link, request, onForbidden: _clear));
      if (error != null) _deny(error);
      await link.scope.until([_roster], () => _isDenied);
      // The groups claim of a new token can make the user a member.
      await tokens.next(link.scope);
    }
  }

  Future<void> _request(Link link) {
    _isPartial = false;
    return link.request({'type': 'follow', 'group': _id}, (part) {
      _isFollowing = _wasMember = true;
      receive(part);
    });
  }

  void _update(Message frame, {required bool complete}) {
    _members.addAll({for (final presence in frame.presences) presence.user: presence});
    if (_isPartial) return;
    final members = List<Presence>.unmodifiable(_members.values);
    _roster.value = Roster(RosterStatus.following, members: members, online: frame.field('online'), complete: complete);
  }

  void _clear() => _roster.value = const Roster(RosterStatus.loading);

  void _showError(RollcallException error) {
    final Roster(:status, :members, :online, :complete) = _roster.value;
    if (!_isDenied) _roster.value = Roster(status, members: members, online: online, complete: complete, error: error);
  }

  void _onLost() {
    _isFollowing = false;
    final Roster(:status, :members, :online, :complete) = _roster.value;
    if (status != RosterStatus.following) return;
    final stale = List<Presence>.unmodifiable(members.map((member) => member.toStale()));
    _roster.value = Roster(RosterStatus.reconnecting, members: stale, online: online, complete: complete);
  }

  void _deny(RollcallException error) {
    _isFollowing = false;
    if (_isDenied) return;
    final status = _wasMember && error.code == 'forbidden' ? RosterStatus.removed : RosterStatus.rejected;
    _roster.value = Roster(status, error: error);
    _connection.report(error);
  }
}
