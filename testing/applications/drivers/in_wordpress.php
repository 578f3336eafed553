<?php
// Runs inside WordPress. Each line of input names a function `action_…`, which calls what
// WordPress's own pages call.

foreach (['ABSPATH', 'WP_CONTENT_DIR', 'DB_HOST', 'DB_USER', 'DB_PASSWORD', 'DB_NAME'] as $name) {
    define($name, (string) getenv($name));
}
define('DB_CHARSET', 'utf8mb4');
define('DB_COLLATE', 'utf8mb4_general_ci');
define('WP_SITEURL', 'http://blog.invalid');
define('WP_DISABLE_FATAL_ERROR_HANDLER', true);
define('DISABLE_WP_CRON', true);
define('AUTOMATIC_UPDATER_DISABLED', true);
if (in_array('installing', $argv)) {
    define('WP_INSTALLING', true);
}
$table_prefix = 'wp_';
$_SERVER += ['HTTP_HOST' => 'blog.invalid', 'REQUEST_URI' => '/', 'REMOTE_ADDR' => '127.0.0.1'];

require ABSPATH . 'wp-includes/plugin.php';
add_filter('pre_http_request', fn() => new WP_Error('offline', 'The test sends no requests.'));
foreach (['pre_wp_mail', 'notify_moderator', 'notify_post_author'] as $mail) {
    add_filter($mail, fn() => false);
}
// All visitors have one address.
add_filter('wp_is_comment_flood', fn() => false, 99);
add_filter('wp_die_handler', fn() => fn($why) => throw new Exception(print_r($why, true)));
require ABSPATH . 'wp-settings.php';
require_once ABSPATH . 'wp-admin/includes/upgrade.php';
// For SQL_CALC_FOUND_ROWS.
$wpdb->query('SET tidb_enable_noop_functions = ON');

function or_throw($result) {
    if (is_wp_error($result)) {
        throw new Exception($result->get_error_message());
    }
    return $result;
}

function any_of(array $items) {
    return $items[array_rand($items)];
}

function id_of(string $login): int {
    return get_user_by('login', $login)->ID;
}

function post_ids(array $query = []): array {
    return get_posts($query + ['numberposts' => -1, 'fields' => 'ids']);
}

function register(string $login, string $role): void {
    or_throw(wp_insert_user([
        'user_login' => $login,
        'user_email' => "$login@example.com",
        'user_pass' => wp_generate_password(),
        'role' => $role,
    ]));
}

function publish(string $author, string $title, string $category): int {
    return or_throw(wp_insert_post([
        'post_author' => id_of($author),
        'post_title' => $title,
        'post_content' => "All about $title.",
        'post_status' => 'publish',
        'post_category' => [get_cat_ID($category)],
        'tags_input' => crc32($title) % 2 ? ['topic' . crc32($title) % 5] : [],
    ], true));
}

function comment_on(int $post, ?string $name = null): void {
    $name ??= 'reader' . mt_rand(1, 500);
    or_throw(wp_new_comment([
        'comment_post_ID' => $post,
        'comment_author' => $name,
        'comment_author_email' => "$name@example.org",
        'comment_author_url' => '',
        'comment_content' => 'My thought number ' . mt_rand(),
    ], true));
}

function import_old_blog(): void {
    foreach (range(1, 60) as $n) {
        publish('dave', "From the old blog, part $n", 'Archive');
    }
}

function action_ready(): void {
}

function action_install(): void {
    wp_install('A blog', 'admin', 'admin@example.com', false);
    update_option('comment_previously_approved', 0);
}

function action_fixtures(): void {
    array_map('wp_create_category', ['News', 'Travel', 'Gardening', 'Archive']);
    foreach (['alice', 'bob', 'carol', 'dave'] as $login) {
        register($login, 'author');
    }
    foreach (range(1, 12) as $n) {
        register("guest$n", 'contributor');
    }
    import_old_blog();
    foreach (range(1, 60) as $n) {
        comment_on(publish('alice', "Journey $n", any_of(['News', 'Travel'])));
        if ($n <= 55) {
            publish('bob', "Report $n", 'News');
        }
        if ($n % 3 == 0) {
            comment_on(publish('carol', "Roses $n", 'Gardening'), 'frank');
            comment_on($post = publish('carol', "Notes $n", 'News'));
            wp_trash_post($post);
        }
    }
}

function action_visit(): void {
    $post = any_of(post_ids());
    $dice = mt_rand(1, 100);
    wp_set_current_user(0);
    if ($dice <= 45) {
        comment_on($post);
    } elseif ($dice <= 70) {
        // As plugins for statistics do.
        update_post_meta($post, 'views', (int) get_post_meta($post, 'views', true) + 1);
    } elseif ($dice <= 80) {
        WP_Session_Tokens::get_instance(any_of(get_users())->ID)->create(time() + 3600);
    } elseif ($dice <= 90) {
        publish(any_of(['carol', 'dave']), 'Story ' . mt_rand(), any_of(['News', 'Travel']));
    } elseif ($dice <= 98) {
        wp_set_current_user(get_post($post)->post_author);
        or_throw(wp_update_post(['ID' => $post, 'post_content' => 'Version ' . mt_rand()], true));
    } else {
        register('member' . mt_rand(), 'subscriber');
    }
}

function action_empty_trash(): void {
    array_map('wp_delete_post', post_ids(['post_status' => 'trash']));
}

function action_delete_user(): void {
    wp_delete_user(id_of('alice'));
}

function action_bulk_edit(): void {
    $posts = post_ids(['author' => id_of('bob')]);
    bulk_edit_posts(['post_type' => 'post', 'post' => $posts, '_status' => 'draft']);
}

function action_import_twice(): void {
    import_old_blog();
}

function action_delete_category(): void {
    or_throw(wp_delete_category(get_cat_ID('Gardening')));
}

function action_spam_comments(): void {
    wp_defer_comment_counting(true);
    array_map('wp_spam_comment', get_comments(['author_email' => 'frank@example.org']));
    wp_defer_comment_counting(false);
}

function action_change_roles(): void {
    foreach (get_users(['role' => 'contributor']) as $user) {
        $user->set_role('subscriber');
    }
}

mt_srand(1);
while ($line = fgets(STDIN)) {
    ob_start();
    try {
        // Each request of a web server begins with an empty cache.
        wp_cache_flush();
        wp_set_current_user(wp_installing() ? 0 : id_of('admin'));
        ('action_' . strtr(trim($line), '-', '_'))();
        $answer = 'ok';
    } catch (Exception $error) {
        $answer = json_encode($error->getMessage());
    }
    fwrite(STDERR, ob_get_clean());
    echo "$answer\n";
}
