import 'scope.dart';

/// Subscriptions by ID. Each exists while somebody uses it.
final class Shared<T> {
  Shared(this._create);

  /// The scope is canceled after the last user's.
  final T Function(String id, Scope scope) _create;
  final _entries = <String, ({T value, Scope scope, Set<Scope> users})>{};

  Iterable<String> get ids => _entries.keys;

  Iterable<T> get values => _entries.values.map((entry) => entry.value);

  T? operator [](String id) => _entries[id]?.value;

  bool contains(String id) => _entries.containsKey(id);

  /// Holds a subscription until [user] is canceled.
  T use(String id, Scope user) {
    final entry = _entries.putIfAbsent(id, () {
      final scope = Scope();
      return (value: _create(id, scope), scope: scope, users: {});
    });
    entry.users.add(user);
    user.onCancel(() {
      entry.users.remove(user);
      if (entry.users.isEmpty) _entries.remove(id)?.scope.cancel();
    });
    return entry.value;
  }
}
