module(COLD change codec etcd kafka mosquitto mqtt owners/grants pages rabbitmq restore roles
       DEPS base wire core/catalogue)
